import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { imageOf, NAME, startCluster } from './container-bed.ts'
import { openServiceBed } from './service-bed.ts'

describe('an update that waits', () => {
  it('a copy restarts with its own version after each crash, while no node fits the new one', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.apply({ replicas: 1, spec: 1 })
    await cluster.settled()
    await cluster.apply({ replicas: 1, spec: 2, zone: 'typo' })
    for (let crashes = 0; crashes < 3; crashes += 1) {
      cluster.running()[0]!.crash()
      await cluster.pass(10_000)
      expect(cluster.running()).toMatchObject([{ spec: 1 }])
    }
    await cluster.open('b', 'typo')
    await cluster.settled()
    expect(cluster.running()).toMatchObject([{ spec: 2, node: 'b' }])
  })

  it('a copy restarts at once with its own version, while a secret of the new one has expired', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.manager.secrets.create({ name: 'db', value: 'first-value' })
    await cluster.manager.secrets.update('db', 'second-value', { expiresInMs: 1000 })
    await cluster.apply({ replicas: 1, spec: 1 })
    await cluster.settled()
    await cluster.apply({ replicas: 1, spec: 2, secrets: { db: 'db' } })
    await cluster.pass(70_000, 2000)
    cluster.running()[0]!.crash()
    await cluster.pass(2000, 100)
    expect(cluster.runs).toMatchObject([{ spec: 1 }, { spec: 1, isRunning: true }])
  })

  it('an update replaces a copy that cannot be created, because a secret of its own version has expired', async () => {
    await using cluster = await openServiceBed({ a: 'api' })
    await cluster.manager.secrets.create({ name: 'db', value: 'first-value' })
    await cluster.manager.secrets.update('db', 'second-value', { expiresInMs: 20_000 })
    await cluster.apply({ replicas: 1, spec: 1, secrets: { db: 'db' } })
    await cluster.settled()
    await cluster.pass(20_000, 2000)
    cluster.running()[0]!.crash()
    await cluster.pass(2000)
    await cluster.apply({ replicas: 1, spec: 2 })
    await cluster.settled()
    expect(cluster.running()).toMatchObject([{ spec: 2 }])
  })
})

describe('an update of an image that waits', requires('tmpfs'), () => {
  it('a copy restarts with its own image while the pull of the new one hangs, and the pull goes on', async () => {
    const { addWorker, apply, settled, running, next } = await startCluster()
    const { engine } = await addWorker()
    await apply()
    await settled()
    await apply({ image: 'registry.test/hangs:1' })
    await until('the pull', () => engine.pulls.length === 2)
    const [first] = running()
    first!.exit(1)
    expect((await next(first!)).config.Image).toBe(imageOf('first'))
    expect(engine.pulls.slice(1).map(({ response }) => response.destroyed)).toEqual([false])
  })

  it('an update replaces a copy that keeps failing', async () => {
    const { addWorker, apply, settled, push, reason, running } = await startCluster()
    const { engine } = await addWorker()
    engine.startError = 'broken'
    await apply()
    await reason('a copy keeps failing')
    push('2', 'second')
    engine.startError = null
    await apply({ image: `${NAME}:2` })
    await settled()
    expect(running().map(({ config }) => config.Image)).toEqual([imageOf('second')])
  })

  it('a mistyped zone is no reason to forget the volume', async () => {
    const { manager, addWorker, apply, settled, reason } = await startCluster()
    await addWorker({ volumes: ['db=/var/lib/db'] })
    await apply()
    await settled()
    await apply({ zone: 'typo' })
    await reason('is not in the zone of the service')
    expect(manager.services.inspect('db').reason).not.toContain('forget-volume')
  })
})
