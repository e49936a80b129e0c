// The blocks, and the ports for Node.

// Events and a state
export { type OpenJournalOptions, openJournal } from '@leastwise/log/journal/journal.ts'
export type {
  DeciderJournal,
  Journal,
  JournalOptions,
  StoreJournalOptions,
} from '@leastwise/log/journal/journal-types.ts'
export { decodeEvent, encodeEvent } from '@leastwise/log/journal/event-codec.ts'

// A storage for a Raft library
export { openRaftStorage, type RaftStorageOptions } from '@leastwise/log/open/open-raft-storage.ts'

// A log of bytes, and its keys
export { createLog, type LogOptions, openLog } from '@leastwise/log/open/open-log.ts'
export { fileKeyStore } from '@leastwise/raftlog/node/file-key-store.ts'
export { type PassphraseWrapperOptions, passphraseWrapper } from '@leastwise/raftlog/node/passphrase.ts'

// Backups in files
export { readBackupFile, writeBackupFile } from '@leastwise/log/backup/backup-file.ts'
export { type RestoreLogOptions, restoreLog } from '@leastwise/log/backup/restore-log.ts'
export { type AgeWrapperOptions, ageWrapper } from '@leastwise/log/backup/age.ts'

// Notice a rollback
export { fileAnchor } from '@leastwise/log/anchor/node/file-anchor.ts'

// Unlock keys and ports
export { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
export { systemClock } from '@leastwise/base/node/clock.ts'
export { systemRandom } from '@leastwise/base/node/crypto.ts'
export { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'

// Stores in your database
export {
  mongoStore,
  mysqlStore,
  postgresStore,
  redisStore,
  sqliteStore,
} from '@leastwise/storage/stores/databases/ready-stores.ts'
export { storeTables } from '@leastwise/storage/stores/databases/store-tables.ts'
export type {
  MongoHandle,
  RedisHandle,
  SqlHandle,
  SqliteHandle,
} from '@leastwise/storage/stores/databases/database-handles.ts'
export type { ReadyStore, SqlStoreOptions, StoreOptions } from '@leastwise/storage/stores/databases/store-options.ts'

// Tests without a disk, and without waiting
export { checkStore } from '@leastwise/storage/stores/check-store.ts'
export { createManualClock, type ManualClock } from '@leastwise/base/node/manual-clock.ts'
export { memoryStore, type Store } from '@leastwise/storage/stores/store.ts'
export type { BlockEvent } from '@leastwise/storage/block/block-events.ts'
