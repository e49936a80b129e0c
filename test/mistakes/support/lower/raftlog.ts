// The internal names of raftlog and of its blocks, which other packages import by file.

export { StateHistory } from '../../../../blocks/log/src/app-state/history.ts'
export { keepCommand } from '../../../../blocks/log/src/app-state/keep-command.ts'
export {
  checkEntrySize,
  LOG_ENTRIES_BETWEEN_SNAPSHOTS,
  openLogStore,
} from '../../../../blocks/log/src/app-state/log-store.ts'
export { AppState, MAX_STATE_BYTES } from '../../../../blocks/log/src/app-state/own-state.ts'
export {
  createListWriter,
  decodePlainData,
  decodePlainDataListItems,
  encodePlainData,
} from '../../../../blocks/log/src/app-state/plain-data.ts'
export { FIRST_VERSION, versionFieldOf } from '../../../../blocks/log/src/app-state/records.ts'
export { parseVersionedDeciders, readDecidedEvents } from '../../../../blocks/log/src/app-state/rules.ts'
export { copyOfState, hasEncoding, tryEncodeState } from '../../../../blocks/log/src/app-state/state-text.ts'
export { stringifyTagged } from '../../../../blocks/log/src/app-state/tagged-json.ts'
export { decodeFrameHead, FRAME_TYPE, openFrame } from '../../../../blocks/log/src/files/frame.ts'
export { dataKeyCache } from '../../../../blocks/log/src/keys/node/data-key-cache.ts'
export { createSealedLog } from '../../../../blocks/log/src/log/file-log.ts'
export { createLogRecovery } from '../../../../blocks/log/src/open/log-recovery.ts'
export { openReopenableLog } from '../../../../blocks/log/src/open/reopenable-log.ts'
export { copySnapshot } from '../../../../packages/raftlog/src/contract/own-copies.ts'
export {
  MAX_ENTRY_BYTES,
  MAX_FRAME_ENTRIES,
  MAX_INDEX,
  MAX_SNAPSHOT_BYTES,
} from '../../../../packages/raftlog/src/entry.ts'
export { createDek, dekId } from '../../../../packages/raftlog/src/format/data-key.ts'
