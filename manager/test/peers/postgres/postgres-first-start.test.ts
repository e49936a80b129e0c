import { POSTGRES_SCHEMA, postgresLog } from 'leastwise/postgres'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres } from '../../../../test/peers/support/postgres.ts'
import { startBetweenAllCalls } from '../../support/first-start.ts'

describePeer('the first start of a replica on PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  it('joins the cluster that another replica founds between any two queries, with and without a migration', async () => {
    const postgres = await startPostgres()
    const pool = new pg.Pool({ connectionString: (await postgres.createDatabase()).url }).on('error', () => undefined)
    onTestFinished(async () => {
      await pool.end()
      await postgres.close()
    })
    for (const migration of [POSTGRES_SCHEMA, '']) {
      const tried = await startBetweenAllCalls(async (afterCall) => {
        await pool.query(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${migration}`)
        const query = async (text: string, values?: unknown[]) => await pool.query(text, values).finally(afterCall)
        return { slow: { log: postgresLog({ pool: { query } }) }, quick: { log: postgresLog({ pool }) } }
      })
      expect(tried).toBeGreaterThan(8)
    }
  }, 240_000)
})
