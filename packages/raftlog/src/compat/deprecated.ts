// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Aead} from `leastwise/raftlog/parts`. */
  Aead,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AnchorAnswer} from `leastwise/raftlog/parts`. */
  AnchorAnswer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AnchorHead} from `leastwise/raftlog/parts`. */
  AnchorHead,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AnchorOptions} from `leastwise/raftlog/parts`. */
  AnchorOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AnchorPace} from `leastwise/raftlog/parts`. */
  AnchorPace,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AnchorRequest} from `leastwise/raftlog/parts`. */
  AnchorRequest,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Anchoring} from `leastwise/raftlog/parts`. */
  Anchoring,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AppendHandle} from `leastwise/raftlog/parts`. */
  AppendHandle,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AppendOptions} from `leastwise/raftlog/parts`. */
  AppendOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Appended} from `leastwise/raftlog/parts`. */
  Appended,
} from '../parts.ts'

/** @deprecated Import {@link parts.BACKUP_VERSION} from `leastwise/raftlog/parts`. */
export const BACKUP_VERSION = 1

export type {
  /** @deprecated Import {@link parts.BackupCompanion} from `leastwise/raftlog/parts`. */
  BackupCompanion,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.BackupHeader} from `leastwise/raftlog/parts`. */
  BackupHeader,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.BackupSource} from `leastwise/raftlog/parts`. */
  BackupSource,
} from '../parts.ts'

/** @deprecated Import {@link parts.COUNTER_KEY_BYTES} from `leastwise/raftlog/parts`. */
export const COUNTER_KEY_BYTES = 32

export type {
  /** @deprecated Import {@link parts.CounterAnchorParts} from `leastwise/raftlog/parts`. */
  CounterAnchorParts,
} from '../parts.ts'

/** @deprecated Import {@link parts.DEK_BYTES} from `leastwise/raftlog/parts`. */
export const DEK_BYTES = 32

export type {
  /** @deprecated Import {@link parts.DataKeyCache} from `leastwise/raftlog/parts`. */
  DataKeyCache,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DecodedHeader} from `leastwise/raftlog/parts`. */
  DecodedHeader,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DekEvent} from `leastwise/raftlog/parts`. */
  DekEvent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DekState} from `leastwise/raftlog/parts`. */
  DekState,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DerivedKeyWrapper} from `leastwise/raftlog/parts`. */
  DerivedKeyWrapper,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Digest} from `leastwise/raftlog/parts`. */
  Digest,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EntryRange} from `leastwise/raftlog/parts`. */
  EntryRange,
} from '../parts.ts'

/** @deprecated Import {@link parts.FILE_KIND} from `leastwise/raftlog/parts`. */
export const FILE_KIND: typeof parts.FILE_KIND = parts.FILE_KIND

/** @deprecated Import {@link parts.FORMAT_VERSION} from `leastwise/raftlog/parts`. */
export const FORMAT_VERSION = 4

/** @deprecated Import {@link parts.FRAME_TYPE} from `leastwise/raftlog/parts`. */
export const FRAME_TYPE: typeof parts.FRAME_TYPE = parts.FRAME_TYPE

export type {
  /** @deprecated Import {@link parts.FileHeader} from `leastwise/raftlog/parts`. */
  FileHeader,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FileKind} from `leastwise/raftlog/parts`. */
  FileKind,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Finding} from `leastwise/raftlog/parts`. */
  Finding,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FoundHead} from `leastwise/raftlog/parts`. */
  FoundHead,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FrameContext} from `leastwise/raftlog/parts`. */
  FrameContext,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FrameHead} from `leastwise/raftlog/parts`. */
  FrameHead,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FramePlace} from `leastwise/raftlog/parts`. */
  FramePlace,
} from '../parts.ts'

/** @deprecated Import {@link parts.GROUP_COMMIT_BYTES} from `leastwise/raftlog/parts`. */
export const GROUP_COMMIT_BYTES: typeof parts.GROUP_COMMIT_BYTES = parts.GROUP_COMMIT_BYTES

export type {
  /** @deprecated Import {@link parts.HardState} from `leastwise/raftlog/parts`. */
  HardState,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Hash512} from `leastwise/raftlog/parts`. */
  Hash512,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HeadFile} from `leastwise/raftlog/parts`. */
  HeadFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HeadKeeper} from `leastwise/raftlog/parts`. */
  HeadKeeper,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HeadKeeperParts} from `leastwise/raftlog/parts`. */
  HeadKeeperParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HeadStore} from `leastwise/raftlog/parts`. */
  HeadStore,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HeadStoreParts} from `leastwise/raftlog/parts`. */
  HeadStoreParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.InspectParts} from `leastwise/raftlog/parts`. */
  InspectParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Inspected} from `leastwise/raftlog/parts`. */
  Inspected,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.InspectedHeader} from `leastwise/raftlog/parts`. */
  InspectedHeader,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.InspectedKind} from `leastwise/raftlog/parts`. */
  InspectedKind,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Keyring} from `leastwise/raftlog/parts`. */
  Keyring,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.LogFiles} from `leastwise/raftlog/parts`. */
  LogFiles,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_ANCHORED_RINGS} from `leastwise/raftlog/parts`. */
export const MAX_ANCHORED_RINGS = 4

/** @deprecated Import {@link parts.MAX_ANCHORS} from `leastwise/raftlog/parts`. */
export const MAX_ANCHORS = 15

/** @deprecated Import {@link parts.MAX_ANCHOR_COUNT} from `leastwise/raftlog/parts`. */
export const MAX_ANCHOR_COUNT: typeof parts.MAX_ANCHOR_COUNT = parts.MAX_ANCHOR_COUNT

/** @deprecated Import {@link parts.MAX_ANCHOR_MESSAGE_BYTES} from `leastwise/raftlog/parts`. */
export const MAX_ANCHOR_MESSAGE_BYTES: typeof parts.MAX_ANCHOR_MESSAGE_BYTES = parts.MAX_ANCHOR_MESSAGE_BYTES

/** @deprecated Import {@link parts.MAX_BACKUP_KEY_BYTES} from `leastwise/raftlog/parts`. */
export const MAX_BACKUP_KEY_BYTES: typeof parts.MAX_BACKUP_KEY_BYTES = parts.MAX_BACKUP_KEY_BYTES

/** @deprecated Import {@link parts.MAX_COMPANIONS} from `leastwise/raftlog/parts`. */
export const MAX_COMPANIONS = 16

/** @deprecated Import {@link parts.MAX_COMPANION_BYTES} from `leastwise/raftlog/parts`. */
export const MAX_COMPANION_BYTES: typeof parts.MAX_COMPANION_BYTES = parts.MAX_COMPANION_BYTES

/** @deprecated Import {@link parts.MAX_ENTRY_BYTES} from `leastwise/raftlog/parts`. */
export const MAX_ENTRY_BYTES: typeof parts.MAX_ENTRY_BYTES = parts.MAX_ENTRY_BYTES

/** @deprecated Import {@link parts.MAX_FINDINGS} from `leastwise/raftlog/parts`. */
export const MAX_FINDINGS = 1000

/** @deprecated Import {@link parts.MAX_FRAME_ENTRIES} from `leastwise/raftlog/parts`. */
export const MAX_FRAME_ENTRIES = 1024

/** @deprecated Import {@link parts.MAX_HEAD_BYTES} from `leastwise/raftlog/parts`. */
export const MAX_HEAD_BYTES: typeof parts.MAX_HEAD_BYTES = parts.MAX_HEAD_BYTES

/** @deprecated Import {@link parts.MAX_INDEX} from `leastwise/raftlog/parts`. */
export const MAX_INDEX: typeof parts.MAX_INDEX = parts.MAX_INDEX

export {
  /** @deprecated Import {@link parts.MAX_KEEPERS} from `leastwise/raftlog/parts`. */
  MAX_KEEPERS,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_KEPT_HEADS} from `leastwise/raftlog/parts`. */
export const MAX_KEPT_HEADS = 1024

/** @deprecated Import {@link parts.MAX_SHARES} from `leastwise/raftlog/parts`. */
export const MAX_SHARES = 255

/** @deprecated Import {@link parts.MAX_SNAPSHOT_BYTES} from `leastwise/raftlog/parts`. */
export const MAX_SNAPSHOT_BYTES: typeof parts.MAX_SNAPSHOT_BYTES = parts.MAX_SNAPSHOT_BYTES

/** @deprecated Import {@link parts.MAX_WRAPPERS} from `leastwise/raftlog/parts`. */
export const MAX_WRAPPERS = 8

export type {
  /** @deprecated Import {@link parts.MonotonicCounter} from `leastwise/raftlog/parts`. */
  MonotonicCounter,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OpenKey} from `leastwise/raftlog/parts`. */
  OpenKey,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OpenKeyring} from `leastwise/raftlog/parts`. */
  OpenKeyring,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Position} from `leastwise/raftlog/parts`. */
  Position,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.QuorumAnchorOptions} from `leastwise/raftlog/parts`. */
  QuorumAnchorOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RaftLogErrorOptions} from `leastwise/raftlog/parts`. */
  RaftLogErrorOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ReadHandle} from `leastwise/raftlog/parts`. */
  ReadHandle,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RecordPlace} from `leastwise/raftlog/parts`. */
  RecordPlace,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RemoteAnchorParts} from `leastwise/raftlog/parts`. */
  RemoteAnchorParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Repair} from `leastwise/raftlog/parts`. */
  Repair,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RepairParts} from `leastwise/raftlog/parts`. */
  RepairParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RepairReport} from `leastwise/raftlog/parts`. */
  RepairReport,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RestoreOptions} from `leastwise/raftlog/parts`. */
  RestoreOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RestoredBackup} from `leastwise/raftlog/parts`. */
  RestoredBackup,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Rollback} from `leastwise/raftlog/parts`. */
  Rollback,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RollbackPlace} from `leastwise/raftlog/parts`. */
  RollbackPlace,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotationOptions} from `leastwise/raftlog/parts`. */
  RotationOptions,
} from '../parts.ts'

/** @deprecated Import {@link parts.SEGMENT_BYTES} from `leastwise/raftlog/parts`. */
export const SEGMENT_BYTES: typeof parts.SEGMENT_BYTES = parts.SEGMENT_BYTES

export type {
  /** @deprecated Import {@link parts.Salvaged} from `leastwise/raftlog/parts`. */
  Salvaged,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SealedFrame} from `leastwise/raftlog/parts`. */
  SealedFrame,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SealedLogParts} from `leastwise/raftlog/parts`. */
  SealedLogParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ShareLabel} from `leastwise/raftlog/parts`. */
  ShareLabel,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SnapshotSource} from `leastwise/raftlog/parts`. */
  SnapshotSource,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SplitOptions} from `leastwise/raftlog/parts`. */
  SplitOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ToolIdentity} from `leastwise/raftlog/parts`. */
  ToolIdentity,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ToolKeys} from `leastwise/raftlog/parts`. */
  ToolKeys,
} from '../parts.ts'

/** @deprecated Import {@link parts.UNLOCK_KEY_BYTES} from `leastwise/raftlog/parts`. */
export const UNLOCK_KEY_BYTES = 32

export type {
  /** @deprecated Import {@link parts.Verification} from `leastwise/raftlog/parts`. */
  Verification,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.VerifyParts} from `leastwise/raftlog/parts`. */
  VerifyParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.WrappedKey} from `leastwise/raftlog/parts`. */
  WrappedKey,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.WriteAhead} from `leastwise/raftlog/parts`. */
  WriteAhead,
} from '../parts.ts'

export {
  /** @deprecated Import {@link parts.acceptRolledBackLog} from `leastwise/raftlog/parts`. */
  acceptRolledBackLog,
} from '../parts.ts'

/** @deprecated Import {@link parts.counterAnchor} from `leastwise/raftlog/parts`. */
export const counterAnchor: typeof parts.counterAnchor = parts.counterAnchor

/** @deprecated Import {@link parts.createDek} from `leastwise/raftlog/parts`. */
export const createDek: typeof parts.createDek = parts.createDek

/** @deprecated Import {@link parts.createRaftStorage} from `leastwise/raftlog/parts`. */
export const createRaftStorage: typeof parts.createRaftStorage = parts.createRaftStorage

/** @deprecated Import {@link parts.createSealedLog} from `leastwise/raftlog/parts`. */
export const createSealedLog: typeof parts.createSealedLog = parts.createSealedLog

/** @deprecated Import {@link parts.decodeAnchorAnswer} from `leastwise/raftlog/parts`. */
export const decodeAnchorAnswer: typeof parts.decodeAnchorAnswer = parts.decodeAnchorAnswer

/** @deprecated Import {@link parts.decodeAnchorHead} from `leastwise/raftlog/parts`. */
export const decodeAnchorHead: typeof parts.decodeAnchorHead = parts.decodeAnchorHead

/** @deprecated Import {@link parts.decodeAnchorRequest} from `leastwise/raftlog/parts`. */
export const decodeAnchorRequest: typeof parts.decodeAnchorRequest = parts.decodeAnchorRequest

/** @deprecated Import {@link parts.decodeFrameHead} from `leastwise/raftlog/parts`. */
export const decodeFrameHead: typeof parts.decodeFrameHead = parts.decodeFrameHead

/** @deprecated Import {@link parts.decodeHeader} from `leastwise/raftlog/parts`. */
export const decodeHeader: typeof parts.decodeHeader = parts.decodeHeader

/** @deprecated Import {@link parts.decodeKeyring} from `leastwise/raftlog/parts`. */
export const decodeKeyring: typeof parts.decodeKeyring = parts.decodeKeyring

/** @deprecated Import {@link parts.dekId} from `leastwise/raftlog/parts`. */
export const dekId: typeof parts.dekId = parts.dekId

/** @deprecated Import {@link parts.derivedKeyWrapper} from `leastwise/raftlog/parts`. */
export const derivedKeyWrapper: typeof parts.derivedKeyWrapper = parts.derivedKeyWrapper

/** @deprecated Import {@link parts.describeShare} from `leastwise/raftlog/parts`. */
export const describeShare: typeof parts.describeShare = parts.describeShare

/** @deprecated Import {@link parts.encodeAnchorAnswer} from `leastwise/raftlog/parts`. */
export const encodeAnchorAnswer: typeof parts.encodeAnchorAnswer = parts.encodeAnchorAnswer

/** @deprecated Import {@link parts.encodeAnchorHead} from `leastwise/raftlog/parts`. */
export const encodeAnchorHead: typeof parts.encodeAnchorHead = parts.encodeAnchorHead

/** @deprecated Import {@link parts.encodeAnchorRequest} from `leastwise/raftlog/parts`. */
export const encodeAnchorRequest: typeof parts.encodeAnchorRequest = parts.encodeAnchorRequest

/** @deprecated Import {@link parts.encodeFrameHead} from `leastwise/raftlog/parts`. */
export const encodeFrameHead: typeof parts.encodeFrameHead = parts.encodeFrameHead

/** @deprecated Import {@link parts.encodeHeader} from `leastwise/raftlog/parts`. */
export const encodeHeader: typeof parts.encodeHeader = parts.encodeHeader

/** @deprecated Import {@link parts.encodeKeyring} from `leastwise/raftlog/parts`. */
export const encodeKeyring: typeof parts.encodeKeyring = parts.encodeKeyring

export {
  /** @deprecated Import {@link parts.headKeeper} from `leastwise/raftlog/parts`. */
  headKeeper,
} from '../parts.ts'

/** @deprecated Import {@link parts.headStore} from `leastwise/raftlog/parts`. */
export const headStore: typeof parts.headStore = parts.headStore

/** @deprecated Import {@link parts.inspectLog} from `leastwise/raftlog/parts`. */
export const inspectLog: typeof parts.inspectLog = parts.inspectLog

export {
  /** @deprecated Import {@link parts.keepersOf} from `leastwise/raftlog/parts`. */
  keepersOf,
} from '../parts.ts'

/** @deprecated Import {@link parts.memoryAnchor} from `leastwise/raftlog/parts`. */
export const memoryAnchor: typeof parts.memoryAnchor = parts.memoryAnchor

/** @deprecated Import {@link parts.openFrame} from `leastwise/raftlog/parts`. */
export const openFrame: typeof parts.openFrame = parts.openFrame

/** @deprecated Import {@link parts.openKeyring} from `leastwise/raftlog/parts`. */
export const openKeyring: typeof parts.openKeyring = parts.openKeyring

/** @deprecated Import {@link parts.openSealedLog} from `leastwise/raftlog/parts`. */
export const openSealedLog: typeof parts.openSealedLog = parts.openSealedLog

/** @deprecated Import {@link parts.quorumAnchor} from `leastwise/raftlog/parts`. */
export const quorumAnchor: typeof parts.quorumAnchor = parts.quorumAnchor

/** @deprecated Import {@link parts.remoteAnchor} from `leastwise/raftlog/parts`. */
export const remoteAnchor: typeof parts.remoteAnchor = parts.remoteAnchor

/** @deprecated Import {@link parts.repairLog} from `leastwise/raftlog/parts`. */
export const repairLog: typeof parts.repairLog = parts.repairLog

/** @deprecated Import {@link parts.restoreBackup} from `leastwise/raftlog/parts`. */
export const restoreBackup: typeof parts.restoreBackup = parts.restoreBackup

/** @deprecated Import {@link parts.sealFrame} from `leastwise/raftlog/parts`. */
export const sealFrame: typeof parts.sealFrame = parts.sealFrame

/** @deprecated Import {@link parts.stepRotation} from `leastwise/raftlog/parts`. */
export const stepRotation: typeof parts.stepRotation = parts.stepRotation

/** @deprecated Import {@link parts.verifyHeader} from `leastwise/raftlog/parts`. */
export const verifyHeader: typeof parts.verifyHeader = parts.verifyHeader

/** @deprecated Import {@link parts.verifyLog} from `leastwise/raftlog/parts`. */
export const verifyLog: typeof parts.verifyLog = parts.verifyLog

/** @deprecated Import {@link parts.wrapKeyring} from `leastwise/raftlog/parts`. */
export const wrapKeyring: typeof parts.wrapKeyring = parts.wrapKeyring

/** @deprecated Import {@link parts.wrapperIdsOf} from `leastwise/raftlog/parts`. */
export const wrapperIdsOf: typeof parts.wrapperIdsOf = parts.wrapperIdsOf
