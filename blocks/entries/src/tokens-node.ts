// The block, and the ports for Node.

// Create and redeem join tokens
export type {
  CreatedJoinToken,
  JoinTokenOptions,
  JoinTokens,
  JoinTokensOptions,
  OpenJoinTokensOptions,
} from './join-token-types.ts'
export { openJoinTokens } from './open-join-tokens.ts'

// Unlock keys and ports
export {
  generateUnlockKey,
  memoryStore,
  type BlockEvent,
  type Store,
  systemDigest,
  systemRandom,
} from '@leastwise/base/node'

// Stores in your database
export { mongoStore, mysqlStore, postgresStore, redisStore, sqliteStore, storeTables } from '@leastwise/base/node'
export type { MongoHandle, RedisHandle, SqlHandle, SqliteHandle } from '@leastwise/base/node'
export type { ReadyStore, SqlStoreOptions, StoreOptions } from '@leastwise/base/node'

// Tests without a disk, and without waiting
export { checkStore, createManualClock, type ManualClock } from '@leastwise/base/node'
