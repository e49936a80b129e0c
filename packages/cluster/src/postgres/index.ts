export type { PostgresPool, ReplicaLog } from '@leastwise/manager'
export { POSTGRES_SCHEMA, type PostgresLogOptions, postgresLog } from '@leastwise/manager'
