// The blocks, and the ports for Node.

// Events and a state
export { type OpenJournalOptions, openJournal } from './journal/journal.ts'
export type { DeciderJournal, Journal, JournalOptions, StoreJournalOptions } from './journal/journal-types.ts'
export { decodeEvent, encodeEvent } from './event-codec.ts'

// A storage for a Raft library
export { openRaftStorage, type RaftStorageOptions } from './log/open-raft-storage.ts'

// A log of bytes, and its keys
export { createLog, type LogOptions, openLog } from './log/open-log.ts'
export { fileKeyStore } from './keys/file-key-store.ts'
export { type PassphraseWrapperOptions, passphraseWrapper } from './extras/key-wrappers/passphrase.ts'

// Backups in files
export { readBackupFile, writeBackupFile } from './extras/backup/backup-file.ts'
export { type RestoreLogOptions, restoreLog } from './extras/backup/restore-log.ts'
export { type AgeWrapperOptions, ageWrapper } from './extras/backup/age.ts'

// Notice a rollback
export { fileAnchor } from './extras/anchors/file-anchor.ts'

// Unlock keys and ports
export { generateUnlockKey, systemClock, systemRandom } from '@leastwise/base/node'
export { nodeCipherSuite } from './keys/cipher-suite.ts'

// Stores in your database
export { mongoStore, mysqlStore, postgresStore, redisStore, sqliteStore, storeTables } from '@leastwise/base/node'
export type { MongoHandle, RedisHandle, SqlHandle, SqliteHandle } from '@leastwise/base/node'
export type { ReadyStore, SqlStoreOptions, StoreOptions } from '@leastwise/base/node'

// Tests without a disk, and without waiting
export {
  checkStore,
  createManualClock,
  type ManualClock,
  memoryStore,
  type BlockEvent,
  type Store,
} from '@leastwise/base/node'
