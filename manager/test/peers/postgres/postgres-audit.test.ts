import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { verifyAudit } from 'leastwise'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { readRecords, summarize } from '../../cluster/support/audit-records.ts'
import { run } from '../../cluster/support/cluster-processes.ts'
import { replicasOn, secretNames } from '../support/replicas.ts'

const WRITER = join(import.meta.dirname, '../support/writing-replica.mjs')

/** Kills a writing replica after it has acknowledged `count` secrets. Returns the names of all acknowledged ones. */
async function killDuringWrites(env: NodeJS.ProcessEnv, count: number): Promise<readonly string[]> {
  const child = spawn(process.execPath, [WRITER], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const ended = once(child, 'exit')
  const names: string[] = []
  for await (const name of createInterface(child.stdout))
    if (names.push(name) === count) setTimeout(() => child.kill('SIGKILL'), count % 7)
  expect(await ended).toEqual([null, 'SIGKILL'])
  return names
}

describePeer('the audit trail on PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => {
    await postgres.close()
  })

  it('has exactly one record for each change, although replicas are killed during their writes', async () => {
    const { open, database, unlockKey } = await replicasOn(postgres)
    const witness = await open()
    const env = { DATABASE_URL: database.pooledUrl, UNLOCK_KEY: unlockKey }
    const acknowledged = await Promise.all([5, 22, 39, 56].map((count) => killDuringWrites(env, count)))
    const late = await open()
    const records = await readRecords(late)
    const names = secretNames(late)
    expect(names).toEqual(expect.arrayContaining(acknowledged.flat()))
    expect(records.map(summarize).sort()).toEqual(
      names.map((name) => `${name.split('.')[0]} secret/create ${name}`).sort(),
    )
    const { trustBundle } = late
    const { hash } = await verifyAudit(await late.signedAudit(), { trustBundle })
    expect(await verifyAudit(await witness.signedAudit(), { trustBundle })).toMatchObject({ hash, last: names.length })
  }, 120_000)

  it('names the database as the caller of a command with --postgres', async () => {
    const { open, database, unlockKey } = await replicasOn(postgres)
    const manager = await open()
    const env = { LEASTWISE_POSTGRES_URL: database.pooledUrl, LEASTWISE_UNLOCK_KEY: unlockKey }
    await run(['secret', 'create', 'db', '--postgres'], { env, input: 'heron' })
    expect((await readRecords(manager)).map(summarize)).toEqual(['database secret/create db'])
  })
})
