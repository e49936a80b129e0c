// The names of `index.ts`, and the lower parts for applications that keep their own state.

export type { AnchorHead } from './anchor/anchor-head.ts'
export { type Anchoring, type AnchorPace, acceptRolledBackLog } from './anchor/anchoring.ts'
export type { AnchorOptions } from './anchor/rollback-anchor.ts'
export type {
  Appended,
  AppendOptions,
  EntryRange,
  Repair,
  RotationOptions,
  SnapshotSource,
} from './contract/sealed-log.ts'
export type { Position } from './entry.ts'
export type { RaftLogErrorOptions, RecordPlace, Rollback, RollbackPlace } from './errors.ts'
export {
  type CounterAnchorParts,
  counterAnchor,
  type HeadFile,
  type MonotonicCounter,
} from './extras/anchors/counter-anchor.ts'
export { type HeadStore, type HeadStoreParts, headStore } from './extras/anchors/head-store.ts'
export { memoryAnchor } from './extras/anchors/memory-anchor.ts'
export { type QuorumAnchorOptions, quorumAnchor } from './extras/anchors/quorum-anchor.ts'
export { type RemoteAnchorParts, remoteAnchor } from './extras/anchors/remote-anchor.ts'
export type { BackupHeader } from './extras/backup/backup-header.ts'
export type { BackupSource } from './extras/backup/create-backup.ts'
export type { BackupCompanion } from './extras/backup/part-bodies.ts'
export type { RestoredBackup } from './extras/backup/restore-backup.ts'
export type { SplitOptions } from './extras/key-wrappers/unlock-shares.ts'
export {
  type Inspected,
  type InspectedHeader,
  type InspectedKind,
  type InspectParts,
  inspectLog,
} from './extras/repair/inspect-log.ts'
export { type RepairParts, type RepairReport, repairLog } from './extras/repair/repair-log.ts'
export type { Salvaged } from './extras/repair/repair-write.ts'
export type { ToolIdentity, ToolKeys } from './extras/repair/tool-parts.ts'
export { type Finding, type Verification, type VerifyParts, verifyLog } from './extras/repair/verify-log.ts'
export { type FrameContext, type FrameHead, type FramePlace, type SealedFrame, sealFrame } from './format/frame.ts'
export type { HardState } from './format/hard-state.ts'
export * from './index.ts'
export { type DerivedKeyWrapper, derivedKeyWrapper } from './keys/derived-wrapper.ts'
export type { Hash512 } from './keys/key-wrapper.ts'
export type { SealedLogParts } from './log/file-log.ts'
export type { Aead, AppendHandle, DataKeyCache, LogFiles, ReadHandle, WriteAhead } from './ports.ts'
export { createRaftStorage } from './raft/raft-storage.ts'
