// The code of the ready-made stores. `ready-stores.ts` imports this file at the first call of a store, so that an
// application without such a store never loads it.
export { withPlainErrors } from './database-errors.ts'
export { openMongoStore } from './mongo-store.ts'
export { openRedisStore } from './redis-store.ts'
export { openSqlStore } from './sql-store.ts'
