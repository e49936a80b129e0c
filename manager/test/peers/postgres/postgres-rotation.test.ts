import { expect, it, onTestFinished } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres } from '../../../../test/peers/support/postgres.ts'
import { rotateRoot } from '../../support/rotate-root.ts'
import { replicasOn } from '../support/replicas.ts'

describePeer('repeated root rotations on PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  it('replace an exposed root at each replica, keep the workers, and survive a restart', async () => {
    const postgres = await startPostgres()
    onTestFinished(postgres.close)
    const { open, joinWorker } = await replicasOn(postgres)
    const [first, second] = [await open(), await open()]
    for (const replica of [first, second]) await joinWorker(replica)
    for (let count = 0; count < 2; count += 1) await rotateRoot(first)
    await expect(first.root.rotate()).rejects.toThrowCode('ROTATION_BRIDGED')
    for (const replica of [second, first]) {
      await replica.sync()
      const leaked = replica.ca.info().fingerprint
      await rotateRoot(replica, { exposed: true })
      expect(replica.ca.info().fingerprint).not.toBe(leaked)
      expect(replica.root.status()).toMatchObject({ phase: 'finishing', converged: 3 })
    }
    await second.close()
    const restarted = await open()
    expect(restarted.ca.info().fingerprint).toBe(first.ca.info().fingerprint)
    await joinWorker(restarted)
  })
})
