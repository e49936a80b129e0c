import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { expectNoOtherZone } from '../../manager/operations/rights/other-zone.ts'
import { replicasOn } from '../support/replicas.ts'

describePeer('an operator with ownZoneOnly on PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => {
    await postgres.close()
  })

  it('works in its zone, and no answer or error has a text of another zone', async () => {
    const { log, unlockKey } = await replicasOn(postgres)
    await expectNoOtherZone({ log: log(), unlockKey })
  }, 120_000)

  it('waits at one replica for a task that another replica has just created', async () => {
    const { open, joinWorker } = await replicasOn(postgres)
    const [first, second] = [await open(), await open()]
    const node = await joinWorker(first, { zone: 'api' })
    node.run('work', () => undefined)
    const { id } = await first.tasks.create({ handler: 'work', zone: 'api' }, { readyWithinMs: 20_000 })
    const tenant = second.as({ name: 'tenant', zone: 'api', ownZoneOnly: true })
    expect(await tenant.tasks.ended(id)).toMatchObject({ state: 'complete' })
  }, 60_000)
})
