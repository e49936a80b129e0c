import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { formatServiceProgress } from '../../../packages/cli/src/output/service-table.ts'
import { type MockContainer, mockDigestOf } from '../../support/mock-engine.ts'
import { imageOf, NAME, startCluster } from './container-bed.ts'

describe('updates of services with an image', requires('tmpfs'), () => {
  it('an update to a missing image stops without a signal to the only copy, and leaves no task behind', async () => {
    const { manager, addWorker, apply, settled, running, cli } = await startCluster()
    await addWorker()
    await apply()
    await settled()
    const [first] = running()
    await apply({ image: `${NAME}:typo` })
    await expect(settled()).rejects.toThrow(/IMAGE_UNAVAILABLE.*the former version runs/)
    expect(await cli('service rollback db')).toMatchObject({ code: 0, stdout: 'db\n' })
    expect((await settled()).image).toBe(`${NAME}:1`)
    expect([running(), first!.signals, manager.tasks.list().length]).toEqual([[first], [], 1])
  })

  it('a removed service or a further update cancels a pull that hangs, and service wait names the pull', async () => {
    const { manager, addWorker, apply, settled, reason } = await startCluster()
    const { engine, id } = await addWorker()
    await apply()
    await settled()
    await apply({ image: 'registry.test/hangs:1' })
    await reason('prepares the next copy')
    expect(formatServiceProgress(manager.services.inspect('db'))).toBe(
      `waiting for db (1/1 copies run): the node ${id} prepares the next copy`,
    )
    await until('the first pull', () => engine.pulls.length === 2)
    await apply({ image: 'registry.test/hangs:2' })
    await until('the pull', () => engine.pulls.length === 3)
    await manager.services.remove('db')
    await until('the pulls end', () => engine.pulls.slice(1).every(({ response }) => response.destroyed))
    expect(manager.tasks.list()).toEqual([])
  })

  it('copies keep the digest of their revision after a push, and only a restart looks the tag up again', async () => {
    const { manager, addWorker, apply, settled, push, running, next } = await startCluster()
    await addWorker()
    await apply()
    await until('the digest is stored', () => manager.services.inspect('db').imageDigest === mockDigestOf('first'))
    push('1', 'second')
    const [first] = running()
    first!.exit(1)
    await next(first!)
    await addWorker()
    await apply({ replicas: 2 })
    await settled()
    const images = () => running().map(({ config }) => config.Image)
    expect(images()).toEqual([imageOf('first'), imageOf('first')])
    await manager.services.restart('db')
    await settled()
    expect(images()).toEqual([imageOf('second'), imageOf('second')])
    await manager.services.rollback('db')
    await settled()
    expect(images()).toEqual([imageOf('first'), imageOf('first')])
  })

  it('while the tag cannot be pulled, a changed definition keeps the digest, and a restart fails', async () => {
    const { manager, addWorker, apply, settled, running, next, reason } = await startCluster()
    const { engine } = await addWorker()
    await apply()
    await settled()
    engine.registry.clear()
    await apply({ env: { LEVEL: 'debug' } })
    expect((await settled()).imageDigest).toBe(mockDigestOf('first'))
    expect(running().map(({ config }) => [config.Image, String(config['Env']).includes('LEVEL=debug')])).toEqual([
      [imageOf('first'), true],
    ])
    await manager.services.restart('db')
    await expect(settled()).rejects.toThrow('IMAGE_UNAVAILABLE')

    const [working] = running()
    await apply({ env: { LEVEL: 'wrong' }, monitorMs: 60_000 })
    const failing = await next(working!)
    failing.exit(1)
    await reason('the former version runs')
    await manager.services.restart('db')
    await expect(settled()).rejects.toThrow('IMAGE_UNAVAILABLE')
  })

  it('with pauseOnFailure, the former version never starts on the volume of a new copy that is late or ends', async () => {
    const { manager, addWorker, apply, settled, push, next, running, cli } = await startCluster()
    const { engine } = await addWorker({ volumes: ['db=/data'] })
    await apply()
    await settled()
    const first = await next()
    push('2', 'second')
    engine.images.set(imageOf('second'), { Healthcheck: { Test: ['CMD', 'check'], Interval: 1e8, Retries: 1 } })
    const started: unknown[] = []
    engine.onStart = ({ config }) => started.push(config.Image)
    expect((await cli(`service update db --pause-on-failure --image ${NAME}:2`)).code).toBe(0)
    const second = await next(first)
    await expect(settled()).rejects.toThrow(/health check.*the update is paused.*0 of 1 new copies run/)
    expect([second.isRunning, second.signals]).toEqual([true, []])
    second.exit(1)
    const third = await next(first, second)
    await cli('service scale db=0')
    await until('no copy is left', () => running().length === 0)
    await cli('service scale db=1')
    ;(await next(third)).execCode = 0
    await until('the update finishes', () => manager.services.inspect('db').state === 'settled')
    expect(new Set(started)).toEqual(new Set([imageOf('second')]))
    expect((await cli('service inspect db')).stdout).toMatch(/^FAILURE +pauses an update$/m)

    await manager.services.rollback('db')
    expect(await settled()).toMatchObject({ image: `${NAME}:1`, pauseOnFailure: true })
    expect(await apply()).not.toHaveProperty('pauseOnFailure')
  })

  it('a copy keeps an image that was built on its machine, after the tag has moved', async () => {
    const { manager, addWorker, apply, running, next } = await startCluster()
    const { engine } = await addWorker()
    const id = mockDigestOf(`${NAME}:built`)
    for (const reference of [`${NAME}:built`, id]) engine.images.set(reference, {})
    await apply({ image: `${NAME}:built` })
    await until('the id is stored', () => manager.services.inspect('db').imageDigest === id)
    engine.images.delete(`${NAME}:built`)
    const [first] = running()
    first!.exit(1)
    expect((await next(first!)).config.Image).toBe(id)
  })

  it('a copy counts as running after its health check, and an unhealthy new copy is replaced by the former version', async () => {
    const { manager, addWorker, apply, settled, push, next, reason, running } = await startCluster()
    const { engine } = await addWorker()
    const Healthcheck = { Test: ['CMD-SHELL', 'check'], Interval: 1e8, Timeout: 1e9, Retries: 2 }
    for (const content of ['first', 'second']) engine.images.set(imageOf(content), { Healthcheck })
    await apply()
    const first = await next()
    await reason('a copy is unhealthy')
    expect(manager.services.inspect('db')).toMatchObject({ state: 'waiting', running: 0 })
    first.execCode = 0
    await settled()
    expect(engine.requests.join()).toContain('{"Cmd":["/bin/sh","-c","check"]')

    push('2', 'second')
    await apply({ image: `${NAME}:2` })
    const second = await next(first)
    second.execCode = null
    await expect(settled()).rejects.toThrow('the health check of its image fails')
    const third = await next(first, second)
    third.execCode = 0
    await reason('the former version runs')
    expect(running().map(({ config }) => config.Image)).toEqual([imageOf('first')])
  })

  it('the monitoring period begins when the container runs, so a copy that starts slowly and then ends stops the update', async () => {
    const { manager, addWorker, apply, settled, push, next } = await startCluster()
    const { engine } = await addWorker()
    await apply()
    await settled()
    const first = await next()
    push('2', 'second')
    engine.images.set(imageOf('second'), { Healthcheck: { Test: ['CMD', 'check'], Interval: 1e8, Retries: 600 } })
    await apply({ image: `${NAME}:2`, monitorMs: 1000 })
    const second = await next(first)
    const { id } = manager.services.inspect('db').tasks[0]!
    await until('a slow start', () => Date.now() - (manager.tasks.inspect(id).startedAt ?? Infinity) > 1000)
    second.execCode = 0
    await until('the copy runs', () => manager.tasks.inspect(id).state === 'running')
    second.exit(1)
    await expect(settled()).rejects.toThrowCode('SERVICE_UPDATE_STOPPED')
  })

  it('a service is settled only when its worker has been connected long enough to report an ended container', async () => {
    const { addWorker, apply, settled } = await startCluster()
    const worker = await addWorker()
    await apply()
    await settled()
    await worker.close()
    await apply({ monitorMs: 1000 })
    const awayAt = performance.now()
    await worker.open({})
    await settled()
    expect(performance.now() - awayAt).toBeGreaterThanOrEqual(1000)
  })

  it('a service with its own command settles with a condition, until its health check has passed once', async () => {
    const { manager, addWorker, apply, settled, next } = await startCluster()
    const { engine } = await addWorker()
    engine.images.set(imageOf('first'), { Healthcheck: { Test: ['CMD', 'check'], Interval: 1e8, Retries: 2 } })
    const reasons = async () =>
      ((await manager.status()).conditions ?? []).flatMap(({ kind, reason }) =>
        kind === 'service-failing' ? reason : [],
      )
    await apply({ command: ['queue'] })
    expect((await settled()).running).toBe(1)
    await expect.poll(reasons, { timeout: 20_000 }).toEqual(['the health check of its image has never passed'])
    const first = await next()
    first.execCode = 0
    await expect.poll(reasons, { timeout: 20_000 }).toEqual([])
    await apply({ command: ['queue', '--broken'] })
    await expect(settled()).rejects.toThrow('the health check of its image fails')
  })

  it("the worker's option noHealthCheck lets a copy run whose check fails", async () => {
    const { addWorker, apply, settled } = await startCluster()
    const { engine } = await addWorker({ noHealthCheck: ['db'] })
    engine.images.set(imageOf('first'), { Healthcheck: { Test: ['CMD', 'check'] } })
    await apply()
    expect((await settled()).running).toBe(1)
  })
})

describe('placement of services with an image', requires('tmpfs'), () => {
  it('a drain keeps the copy while the other node cannot pull its image, and moves it to a node that can', async () => {
    const { manager, addWorker, apply, settled, reason, running } = await startCluster()
    const first = await addWorker()
    await apply()
    await settled()
    const before = running()
    ;(await addWorker()).engine.registry.clear()
    await manager.nodes.drain(first.id)
    await reason('a copy cannot be prepared')
    expect(running()).toEqual(before)
    const third = await addWorker()
    expect((await settled()).tasks).toMatchObject([{ nodeId: third.id }])
  })

  it('a drain keeps the copy while a program holds its port on the other node, and a node with a port runs one copy', async () => {
    const { manager, addWorker, apply, settled, reason } = await startCluster()
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    const ports = [`db=${(server.address() as AddressInfo).port}:3306`]
    const second = await addWorker({ ports })
    const first = await addWorker()
    await apply()
    expect((await settled()).tasks).toMatchObject([{ nodeId: first.id }])
    await manager.nodes.drain(first.id)
    await reason('another container or program holds its port')
    server.close()
    expect((await settled()).tasks).toMatchObject([{ nodeId: second.id }])
    await apply({ replicas: 2 })
    await reason('a copy holds its port or volume on each suitable worker')
  })

  it('a worker that is slow to check its ports gets no drained copy before it has checked them', async () => {
    const { manager, addWorker, apply, settled, reason, running } = await startCluster()
    const server = createServer().listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const first = await addWorker()
    await apply()
    await settled()
    const before = running()
    const second = await addWorker()
    await second.close()
    await manager.nodes.drain(first.id)
    second.engine.listDelayMs = 1000
    await second.open({ ports: [`db=${(server.address() as AddressInfo).port}:3306`] })
    await reason('another container or program holds its port')
    expect([running(), second.engine.pulls]).toEqual([before, []])
  })

  it('a service with more copies than workers with its volume names that reason before any copy has started', async () => {
    const { addWorker, apply } = await startCluster()
    await addWorker({ volumes: ['db=/var/lib/db'] })
    expect((await apply({ replicas: 2 })).reason).toContain('a copy holds its port or volume on each suitable worker')
  })

  it('a node with a stopped engine is shown in status, and gets no task with an image until the engine is back', async () => {
    const { manager, addWorker, apply, settled, reason, cli } = await startCluster()
    const { engine, id } = await addWorker()
    await engine.goAway()
    await until('the condition', async () =>
      (await cli('status')).stdout.includes(`engine of node ${id} does not answer`),
    )
    await expect(manager.tasks.create({ image: `${NAME}:1` })).rejects.toThrow('container engine that answers')
    await apply()
    await reason('container engine that answers')
    await engine.listen()
    expect([(await settled()).endedTasks, (await manager.status()).conditions]).toEqual([[], []])
  })
})

describe('services with a volume', requires('tmpfs'), () => {
  const volumes = ['db=/var/lib/db']
  const mount = { Type: 'volume', Source: 'leastwise-db', Target: '/var/lib/db' }

  it('only the copy of the service gets the volume, on a worker that offers it, and only one copy does', async () => {
    const { manager, addWorker, apply, settled, reason, running } = await startCluster()
    await addWorker()
    const { id, engine } = await addWorker({ volumes })
    await manager.tasks.create({ nodeId: id, service: 'db', image: `${NAME}:1`, stopGraceMs: 0 })
    await until('the single task', () => engine.containers.size === 1)
    await apply()
    expect(await settled()).toMatchObject({ volumeNodeIds: [id], tasks: [{ nodeId: id }] })
    expect(running().map(({ config }) => config.HostConfig?.Mounts.slice(1))).toEqual([[], [mount]])
    await apply({ replicas: 2 })
    await reason('no free worker has a volume for it')
  })

  it('a service waits for the node with its data, also after its own removal, until an operator forgets the volume', async () => {
    const { manager, addWorker, apply, settled, reason, running, cli } = await startCluster()
    const first = await addWorker({ volumes })
    await apply({ lostAfterMs: 1 })
    await settled()
    const second = await addWorker({ volumes })
    await expect(manager.services.forgetVolume('db', first.id)).rejects.toThrowCode('USAGE')
    await expect(manager.services.forgetVolume('db', second.id)).rejects.toThrowCode('NOT_FOUND')
    const data = `its data is on the node ${first.id}, which`
    await manager.nodes.drain(first.id)
    await reason(`${data} is drained`)
    await manager.nodes.undrain(first.id)
    await first.close()
    await reason(`${data} is away`)
    await first.open({})
    await reason(`${data} has lost the option --container-volume`)
    await manager.nodes.evict(first.id)
    await manager.services.remove('db')
    await apply({ nodeId: second.id })
    const command = `service forget-volume db ${first.id}`
    expect((await cli('service ls')).stdout).toContain(`${data} was removed; to start without that data: ${command}`)
    expect(running()).toEqual([])
    expect((await cli(command)).code).toBe(0)
    expect((await settled()).volumeNodeIds).toEqual([second.id])
  })
})

describe('the names and the checks of a copy', requires('tmpfs'), () => {
  async function startNamedCluster() {
    const cluster = await startCluster()
    const { engine } = await cluster.addWorker({ network: 'inner' })
    engine.images.set(imageOf('first'), { Healthcheck: { Test: ['CMD', 'check'], Interval: 1e8, Retries: 1 } })
    await cluster.apply()
    const first = await cluster.next()
    const countReconnections = (): number =>
      engine.requests.filter((one) => /^POST \/networks\/inner\/connect .*"Aliases":\["db"\]/.test(one)).length
    const addCopy = async () => {
      first.execCode = 0
      await cluster.settled()
      await cluster.apply({ replicas: 2 })
      const second = await cluster.next(first)
      await cluster.reason('a copy is unhealthy')
      return second
    }
    return { ...cluster, first, addCopy, countReconnections }
  }
  const hasName = ({ config }: MockContainer): boolean => JSON.stringify(config).includes('"Aliases":["db"]')

  it('the first copy has the name of its service from its start, and a further copy when its check has passed', async () => {
    const { first, addCopy, settled, countReconnections } = await startNamedCluster()
    expect([first.config['Hostname'], hasName(first)]).toEqual(['1-db', true])
    const second = await addCopy()
    expect([second.config['Hostname'], hasName(second), countReconnections()]).toEqual(['2-db', false, 0])
    second.execCode = 0
    await settled()
    expect(countReconnections()).toBe(1)
  })

  it('a copy that is not healthy gets the name of its service when the last healthy copy ends', async () => {
    const { first, addCopy, countReconnections } = await startNamedCluster()
    await addCopy()
    first.exit(1)
    await until('the name', () => countReconnections() === 1)
  })

  it('a check that exceeds its timeout is killed', async () => {
    const { addWorker, apply, next } = await startCluster()
    const { engine } = await addWorker()
    engine.images.set(imageOf('first'), { Healthcheck: { Test: ['CMD', 'check'], Timeout: 1e8 } })
    await apply()
    ;(await next()).execCode = null
    await until('the kill', () => engine.requests.some((one) => one.includes('leastwise-end-check')))
  })
})
