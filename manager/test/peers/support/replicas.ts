import { type PostgresLogOptions, postgresLog } from 'leastwise/postgres'
import type { TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { replicasIn } from '../../support/replicas.ts'

export { secretNames, untilReady } from '../../support/replicas.ts'

/** An empty database behind PgBouncer. Its replicas and nodes are closed when the test ends. */
export async function replicasOn(postgres: TestPostgres) {
  const database = await postgres.createDatabase()
  const log = (more: PostgresLogOptions = {}) => postgresLog({ connectionString: database.pooledUrl, ...more })
  return { ...replicasIn({ options: () => ({ log: log() }) }), database, log }
}
