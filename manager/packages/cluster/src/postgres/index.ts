export {
  POSTGRES_SCHEMA,
  type PostgresLogOptions,
  type PostgresPool,
  postgresLog,
  type ReplicaLog,
} from '@leastwise/manager'
