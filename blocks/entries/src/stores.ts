// The exports of `leastwise/stores`.
export {
  type MongoHandle,
  type MoveBlocksOptions,
  memoryStore,
  mongoStore,
  mysqlStore,
  postgresStore,
  type ReadyStore,
  type RedisHandle,
  redisStore,
  type SqlHandle,
  type SqliteHandle,
  type SqlStoreOptions,
  type Store,
  type StoreOptions,
  sqliteStore,
  storeTables,
} from '@leastwise/base/node'
export { moveBlocks } from './move-blocks.ts'
