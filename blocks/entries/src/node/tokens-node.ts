// The block, and the ports for Node.

// Create and redeem join tokens
export type {
  CreatedJoinToken,
  JoinTokenOptions,
  JoinTokens,
  JoinTokensOptions,
  OpenJoinTokensOptions,
} from '@leastwise/server/tokens/join-token-types.ts'
export { openJoinTokens } from '@leastwise/server/open-join-tokens.ts'

// Unlock keys and ports
export { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
export { memoryStore, type Store } from '@leastwise/storage/stores/store.ts'
export type { BlockEvent } from '@leastwise/storage/block/block-events.ts'
export { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'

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
