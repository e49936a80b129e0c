import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { replicasOn, secretNames } from '../support/replicas.ts'

describePeer('replicas on PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => {
    await postgres.close()
  })

  it.each([
    ['0.3', 'postgres-v1.sql'],
    ['0.4', 'postgres-v1-0.4.sql'],
  ])('open the database that release %s has stored', async (_, file) => {
    const { open, database } = await replicasOn(postgres)
    const sql = readFileSync(join(import.meta.dirname, '../../vectors/cluster', file), 'utf8')
    await database.query(sql)
    const manager = await open({ unlockKey: `SWMKEY-1-${'A'.repeat(43)}` })
    expect(secretNames(manager)).toEqual(['db'])
  })
})
