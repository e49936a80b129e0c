// The exports of `leastwise/stores`.

export { allowClearText, type EtcdClientOptions } from '@leastwise/external/etcd/client-options.ts'
export type { EtcdClient } from '@leastwise/external/etcd/etcd.ts'
export { etcdClient } from '@leastwise/external/etcd/etcd-client.ts'
export { type EtcdStoreOptions, etcdStore } from '@leastwise/external/etcd/etcd-store.ts'
export { moveBlocks } from '@leastwise/server/move-blocks.ts'
export type { MoveBlocksOptions } from '@leastwise/storage/move/move-options.ts'
export type {
  MongoHandle,
  RedisHandle,
  SqlHandle,
  SqliteHandle,
} from '@leastwise/storage/stores/databases/database-handles.ts'
export {
  mongoStore,
  mysqlStore,
  postgresStore,
  redisStore,
  sqliteStore,
} from '@leastwise/storage/stores/databases/ready-stores.ts'
export type { ReadyStore, SqlStoreOptions, StoreOptions } from '@leastwise/storage/stores/databases/store-options.ts'
export { storeTables } from '@leastwise/storage/stores/databases/store-tables.ts'
export { memoryStore, type Store } from '@leastwise/storage/stores/store.ts'
