// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { Aead } from './parts.ts'
export type { AnchorAnswer } from './parts.ts'
export type { AnchorHead } from './parts.ts'
export type { AnchorOptions } from './parts.ts'
export type { AnchorPace } from './parts.ts'
export type { AnchorRequest } from './parts.ts'
export type { Anchoring } from './parts.ts'
export type { AppendHandle } from './parts.ts'
export type { AppendOptions } from './parts.ts'
export type { Appended } from './parts.ts'
export type { BackupCompanion } from './parts.ts'
export type { BackupHeader } from './parts.ts'
export type { BackupSource } from './parts.ts'
export type { CounterAnchorParts } from './parts.ts'
export type { DataKeyCache } from './parts.ts'
export type { DecodedHeader } from './parts.ts'
export type { DekEvent } from './parts.ts'
export type { DekState } from './parts.ts'
export type { DerivedKeyWrapper } from './parts.ts'
export type { Digest } from './parts.ts'
export type { EntryRange } from './parts.ts'
export type { FileHeader } from './parts.ts'
export type { FileKind } from './parts.ts'
export type { Finding } from './parts.ts'
export type { FoundHead } from './parts.ts'
export type { FrameContext } from './parts.ts'
export type { FrameHead } from './parts.ts'
export type { FramePlace } from './parts.ts'
export type { HardState } from './parts.ts'
export type { Hash512 } from './parts.ts'
export type { HeadFile } from './parts.ts'
export type { HeadKeeper } from './parts.ts'
export type { HeadKeeperParts } from './parts.ts'
export type { HeadStore } from './parts.ts'
export type { HeadStoreParts } from './parts.ts'
export type { InspectParts } from './parts.ts'
export type { Inspected } from './parts.ts'
export type { InspectedHeader } from './parts.ts'
export type { InspectedKind } from './parts.ts'
export type { Keyring } from './parts.ts'
export type { LogFiles } from './parts.ts'
export { MAX_KEEPERS } from './parts.ts'
export type { MonotonicCounter } from './parts.ts'
export type { OpenKey } from './parts.ts'
export type { OpenKeyring } from './parts.ts'
export type { Position } from './parts.ts'
export type { QuorumAnchorOptions } from './parts.ts'
export type { RaftLogErrorOptions } from './parts.ts'
export type { ReadHandle } from './parts.ts'
export type { RecordPlace } from './parts.ts'
export type { RemoteAnchorParts } from './parts.ts'
export type { Repair } from './parts.ts'
export type { RepairParts } from './parts.ts'
export type { RepairReport } from './parts.ts'
export type { RestoreOptions } from './parts.ts'
export type { RestoredBackup } from './parts.ts'
export type { Rollback } from './parts.ts'
export type { RollbackAnchor } from './parts.ts'
export type { RollbackPlace } from './parts.ts'
export type { RotationOptions } from './parts.ts'
export type { Salvaged } from './parts.ts'
export type { SealedFrame } from './parts.ts'
export type { SealedLogParts } from './parts.ts'
export type { ShareLabel } from './parts.ts'
export type { SnapshotSource } from './parts.ts'
export type { SplitOptions } from './parts.ts'
export type { ToolIdentity } from './parts.ts'
export type { ToolKeys } from './parts.ts'
export type { Verification } from './parts.ts'
export type { VerifiedBackup } from './parts.ts'
export type { VerifyBackupOptions } from './parts.ts'
export type { VerifyParts } from './parts.ts'
export type { WrappedKey } from './parts.ts'
export type { WriteAhead } from './parts.ts'
export { headKeeper } from './parts.ts'
export { keepersOf } from './parts.ts'

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const BACKUP_VERSION = 1

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const COUNTER_KEY_BYTES = 32

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const DEK_BYTES = 32

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const FILE_KIND: typeof parts.FILE_KIND = parts.FILE_KIND

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const FORMAT_VERSION = 4

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const FRAME_TYPE: typeof parts.FRAME_TYPE = parts.FRAME_TYPE

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const GROUP_COMMIT_BYTES: typeof parts.GROUP_COMMIT_BYTES = parts.GROUP_COMMIT_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_ANCHORED_RINGS = 4

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_ANCHORS = 15

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_ANCHOR_COUNT: typeof parts.MAX_ANCHOR_COUNT = parts.MAX_ANCHOR_COUNT

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_ANCHOR_MESSAGE_BYTES: typeof parts.MAX_ANCHOR_MESSAGE_BYTES = parts.MAX_ANCHOR_MESSAGE_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_BACKUP_KEY_BYTES: typeof parts.MAX_BACKUP_KEY_BYTES = parts.MAX_BACKUP_KEY_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_COMPANIONS = 16

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_COMPANION_BYTES: typeof parts.MAX_COMPANION_BYTES = parts.MAX_COMPANION_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_ENTRY_BYTES: typeof parts.MAX_ENTRY_BYTES = parts.MAX_ENTRY_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_FINDINGS = 1000

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_FRAME_ENTRIES = 1024

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_HEAD_BYTES: typeof parts.MAX_HEAD_BYTES = parts.MAX_HEAD_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_INDEX: typeof parts.MAX_INDEX = parts.MAX_INDEX

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_KEPT_HEADS = 1024

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_SHARES = 255

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_SNAPSHOT_BYTES: typeof parts.MAX_SNAPSHOT_BYTES = parts.MAX_SNAPSHOT_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const MAX_WRAPPERS = 8

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const SEGMENT_BYTES: typeof parts.SEGMENT_BYTES = parts.SEGMENT_BYTES

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const UNLOCK_KEY_BYTES = 32

export {
  /** @deprecated Import it from `leastwise/raftlog/parts`. */
  acceptRolledBackLog,
} from './parts.ts'

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const counterAnchor: typeof parts.counterAnchor = parts.counterAnchor

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const createDek: typeof parts.createDek = parts.createDek

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const createRaftStorage: typeof parts.createRaftStorage = parts.createRaftStorage

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const createSealedLog: typeof parts.createSealedLog = parts.createSealedLog

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const decodeAnchorAnswer: typeof parts.decodeAnchorAnswer = parts.decodeAnchorAnswer

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const decodeAnchorHead: typeof parts.decodeAnchorHead = parts.decodeAnchorHead

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const decodeAnchorRequest: typeof parts.decodeAnchorRequest = parts.decodeAnchorRequest

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const decodeFrameHead: typeof parts.decodeFrameHead = parts.decodeFrameHead

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const decodeHeader: typeof parts.decodeHeader = parts.decodeHeader

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const decodeKeyring: typeof parts.decodeKeyring = parts.decodeKeyring

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const dekId: typeof parts.dekId = parts.dekId

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const derivedKeyWrapper: typeof parts.derivedKeyWrapper = parts.derivedKeyWrapper

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const describeShare: typeof parts.describeShare = parts.describeShare

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const encodeAnchorAnswer: typeof parts.encodeAnchorAnswer = parts.encodeAnchorAnswer

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const encodeAnchorHead: typeof parts.encodeAnchorHead = parts.encodeAnchorHead

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const encodeAnchorRequest: typeof parts.encodeAnchorRequest = parts.encodeAnchorRequest

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const encodeFrameHead: typeof parts.encodeFrameHead = parts.encodeFrameHead

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const encodeHeader: typeof parts.encodeHeader = parts.encodeHeader

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const encodeKeyring: typeof parts.encodeKeyring = parts.encodeKeyring

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const headStore: typeof parts.headStore = parts.headStore

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const inspectLog: typeof parts.inspectLog = parts.inspectLog

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const memoryAnchor: typeof parts.memoryAnchor = parts.memoryAnchor

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const openFrame: typeof parts.openFrame = parts.openFrame

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const openKeyring: typeof parts.openKeyring = parts.openKeyring

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const openSealedLog: typeof parts.openSealedLog = parts.openSealedLog

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const quorumAnchor: typeof parts.quorumAnchor = parts.quorumAnchor

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const remoteAnchor: typeof parts.remoteAnchor = parts.remoteAnchor

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const repairLog: typeof parts.repairLog = parts.repairLog

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const restoreBackup: typeof parts.restoreBackup = parts.restoreBackup

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const sealFrame: typeof parts.sealFrame = parts.sealFrame

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const stepRotation: typeof parts.stepRotation = parts.stepRotation

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const verifyBackup: typeof parts.verifyBackup = parts.verifyBackup

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const verifyHeader: typeof parts.verifyHeader = parts.verifyHeader

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const verifyLog: typeof parts.verifyLog = parts.verifyLog

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const wrapKeyring: typeof parts.wrapKeyring = parts.wrapKeyring

/** @deprecated Import it from `leastwise/raftlog/parts`. */
export const wrapperIdsOf: typeof parts.wrapperIdsOf = parts.wrapperIdsOf
