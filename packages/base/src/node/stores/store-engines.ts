// This folder is loaded on demand. It imports only types from outside, so that its bundle shares no file with others.
export { withPlainErrors } from './database-errors.ts'
export { openMongoStore } from './mongo-store.ts'
export { openRedisStore } from './redis-store.ts'
export { openSqlStore } from './sql-store.ts'
