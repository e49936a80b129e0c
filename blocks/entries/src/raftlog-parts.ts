// The names of `index.ts`, and the lower parts for applications that keep their own state.

export {
  type Inspected,
  type InspectedHeader,
  type InspectedKind,
  type InspectParts,
  inspectLog,
} from '@leastwise/commands/log/inspect-log.ts'
export { type RepairParts, type RepairReport, repairLog } from '@leastwise/commands/log/repair-log.ts'
export type { Salvaged } from '@leastwise/commands/log/repair-write.ts'
export type { ToolIdentity, ToolKeys } from '@leastwise/commands/log/tool-parts.ts'
export { type Finding, type Verification, type VerifyParts, verifyLog } from '@leastwise/commands/log/verify-log.ts'
export { type Anchoring, type AnchorPace, acceptRolledBackLog } from '@leastwise/log/anchor/anchoring.ts'
export {
  type CounterAnchorParts,
  counterAnchor,
  type HeadFile,
  type MonotonicCounter,
} from '@leastwise/log/anchor/counter-anchor.ts'
export { type HeadStore, type HeadStoreParts, headStore } from '@leastwise/log/anchor/head-store.ts'
export { memoryAnchor } from '@leastwise/log/anchor/memory-anchor.ts'
export { type QuorumAnchorOptions, quorumAnchor } from '@leastwise/log/anchor/quorum-anchor.ts'
export { type RemoteAnchorParts, remoteAnchor } from '@leastwise/log/anchor/remote-anchor.ts'
export {
  type FrameContext,
  type FrameHead,
  type FramePlace,
  type SealedFrame,
  sealFrame,
} from '@leastwise/log/files/frame.ts'
export { type DerivedKeyWrapper, derivedKeyWrapper } from '@leastwise/log/keys/derived-wrapper.ts'
export type { SealedLogParts } from '@leastwise/log/log/file-log.ts'
export type { RestoredBackup } from '@leastwise/log/log/restore-backup.ts'
export { createRaftStorage } from '@leastwise/log/raft/raft-storage.ts'
export * from '@leastwise/raftlog'
export type { BackupHeader } from '@leastwise/raftlog/backup/backup-header.ts'
export type { BackupSource } from '@leastwise/raftlog/backup/create-backup.ts'
export type { BackupCompanion } from '@leastwise/raftlog/backup/part-bodies.ts'
export type { AnchorHead } from '@leastwise/raftlog/contract/anchor-head.ts'
export type { AnchorOptions } from '@leastwise/raftlog/contract/rollback-anchor.ts'
export type {
  Appended,
  AppendOptions,
  EntryRange,
  Repair,
  RotationOptions,
  SnapshotSource,
} from '@leastwise/raftlog/contract/sealed-log.ts'
export type { Position } from '@leastwise/raftlog/entry.ts'
export type { RaftLogErrorOptions, RecordPlace, Rollback, RollbackPlace } from '@leastwise/raftlog/errors.ts'
export type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
export type { Hash512 } from '@leastwise/raftlog/keys/key-wrapper.ts'
export type { Aead, AppendHandle, DataKeyCache, LogFiles, ReadHandle, WriteAhead } from '@leastwise/raftlog/ports.ts'
export type { SplitOptions } from '@leastwise/raftlog/wrappers/unlock-shares.ts'
