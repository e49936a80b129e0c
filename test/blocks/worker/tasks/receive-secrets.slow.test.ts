import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, rmSync, statfsSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { openCa } from 'leastwise/identity/node'
import { createManualClock, openSecrets, type ReceiveSecretsOptions, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createReporter } from '../../../../blocks/worker/src/tasks/reporter.ts'
import { requires } from '../../../support/probes.ts'
import { mountSmallDisk } from '../../../support/small-disk.ts'
import { testStore } from '../../../support/test-store.ts'
import { until } from '../../../support/until.ts'
import { closedAtEnd } from '../../machine/support.ts'
import { fileOf, openCluster, openWorkerIdentity, startReceiver } from '../support.ts'

const TMPFS_MAGIC = 0x0102_1994

async function setUp(options: Partial<ReceiveSecretsOptions> = {}) {
  const cluster = await openCluster()
  const link = { ca: cluster.ca, secrets: cluster.secrets, failure: null as Error | null }
  const identity = await openWorkerIdentity(() => link.ca)
  await link.secrets.put('db', 'one')
  const ask = async (after: string): Promise<string> => {
    const answer = await link.secrets.assignments(identity, after)
    return link.failure === null ? answer : await Promise.reject(link.failure)
  }
  const grant = async (taskId: string) =>
    await link.secrets.grant({ taskId, nodeId: identity.nodeId, files: { db: 'db' } })
  return { ...cluster, link, identity, grant, ...startReceiver({ identity, ask, ...options }) }
}

describe('receiveSecrets', () => {
  it('runs a task once with its files in memory, follows a new value, and wipes at the release', async () => {
    const { secrets, grant, started, runs, errors, stop, ended } = await setUp()
    await grant('a')
    await grant('b')
    const [a, b] = [await started(0), await started(1)]
    expect([a.taskId, fileOf(a, 'db'), statfsSync(a.directory).type]).toEqual(['a', 'one', TMPFS_MAGIC])
    await secrets.put('db', 'two')
    await until('the new value', () => fileOf(a, 'db') + fileOf(b, 'db') === 'twotwo')
    await secrets.release('a')
    await until('the wiping', () => a.signal.aborted && !existsSync(dirname(a.directory)))
    expect(b.signal.aborted).toBe(false)
    stop.abort()
    expect([await ended, b.signal.aborted, existsSync(b.directory), runs.length, errors]).toEqual([
      'stopped',
      true,
      false,
      2,
      [],
    ])
  })

  it('wipes the files of a task that has ended or failed, and runs it again only for a new grant', async () => {
    const run: ReceiveSecretsOptions['run'] = ({ taskId }) => {
      if (taskId === 'fails') throw new Error('the task has failed')
    }
    const { secrets, link, grant, started, runs, errors } = await setUp({ run })
    for (const [at, taskId] of ['ends', 'fails'].entries()) {
      await grant(taskId)
      const { directory } = await started(at)
      await until('the wiping', () => !existsSync(directory))
    }
    expect(errors).toMatchObject([{ message: 'the task has failed' }])
    // The worker misses the release.
    link.failure = new Error('no connection')
    await secrets.put('db', 'two')
    await secrets.release('ends')
    await grant('ends')
    link.failure = null
    await started(2)
    expect(runs.map(({ taskId }) => taskId)).toEqual(['ends', 'fails', 'ends'])
  })

  it('keeps its tasks while the server fails or is itself evicted, and ends when the server reports the eviction of the node', async () => {
    const { secrets, link, grant, started, errors, ended } = await setUp()
    await grant('a')
    const task = await started(0)
    link.failure = Object.assign(new Error('the server is evicted'), { name: 'IdentityError', code: 'PEER_EVICTED' })
    await secrets.put('db', 'two')
    await until('two failures', () => errors.length >= 2)
    expect([fileOf(task, 'db'), task.signal.aborted]).toEqual(['one', false])
    link.failure = new Error('PEER_EVICTED')
    expect([await ended, existsSync(task.directory)]).toEqual(['evicted', false])
  })

  it('learns of its eviction from the list, and wipes its files when its identity closes', async () => {
    const [evicted, closed] = [await setUp(), await setUp()]
    for (const { grant } of [evicted, closed]) await grant('a')
    const tasks = [await evicted.started(0), await closed.started(0)]
    await evicted.ca.evict(evicted.identity.nodeId)
    expect([await evicted.ended, evicted.errors]).toEqual(['evicted', []])
    await closed.identity.close()
    await closed.secrets.put('db', 'two')
    await expect(closed.ended).rejects.toThrowCode('ALREADY_CLOSED')
    expect(tasks.filter(({ directory }) => existsSync(directory))).toEqual([])
  })

  it('keeps a newer value after a restore of the secrets, and takes the next one', async () => {
    const { table, open, link, grant, started, errors, runs } = await setUp()
    await grant('a')
    const [task, restore] = [await started(0), table.save()]
    for (const value of ['two', 'three']) await link.secrets.put('db', value)
    await until('the third value', () => fileOf(task, 'db') === 'three')
    for (const block of [link.secrets, link.ca]) await block.close()
    restore()
    Object.assign(link, await open())
    await until('the report', () => errors.some(({ code }) => code === 'SECRET_VERSION_STALE'))
    expect(fileOf(task, 'db')).toBe('three')
    await link.secrets.put('db', 'four')
    await until('the fourth value', () => fileOf(task, 'db') === 'four')
    expect(runs).toHaveLength(1)
  })

  it('takes a value that is put after a restore, also if the clock was ahead at the lost one', async () => {
    const [{ ca }, table, unlockKey] = [await openCluster(), testStore(), generateUnlockKey()]
    const open = async (aheadMs: number) => {
      const clock = createManualClock({ now: Date.now() + aheadMs })
      return closedAtEnd(await openSecrets({ store: table.store, unlockKey, ca, clock }))
    }
    let secrets = await open(86_400_000)
    const identity = await openWorkerIdentity(() => ca)
    await secrets.put('db', 'one')
    await secrets.grant({ taskId: 'a', nodeId: identity.nodeId, files: { db: 'db' } })
    const restore = table.save()
    await secrets.put('db', 'two')
    const ask = async (after: string) => await secrets.assignments(identity, after)
    const { started, errors } = startReceiver({ identity, ask })
    const task = await started(0)
    await secrets.close()
    restore()
    secrets = await open(0)
    await until('the report', () => errors.some(({ code }) => code === 'SECRET_VERSION_STALE'))
    expect(fileOf(task, 'db')).toBe('two')
    await secrets.put('db', 'three')
    await until('the third value', () => fileOf(task, 'db') === 'three')
  })

  it('keeps its tasks and renews if a restored CA lacks the node', async () => {
    const [ofCa, ofSecrets, unlockKey] = [testStore(), testStore(), generateUnlockKey()]
    const open = async () => {
      const ca = closedAtEnd(await openCa({ store: ofCa.store }))
      return { ca, secrets: closedAtEnd(await openSecrets({ store: ofSecrets.store, unlockKey, ca })) }
    }
    let manager = await open()
    const [restore, identity] = [ofCa.save(), await openWorkerIdentity(() => manager.ca)]
    const { started, runs } = startReceiver({
      identity,
      ask: async (after) => await manager.secrets.assignments(identity, after),
    })
    await manager.secrets.put('db', 'one')
    await manager.secrets.grant({ taskId: 'a', nodeId: identity.nodeId, files: { db: 'db' } })
    const task = await started(0)
    for (const block of [manager.secrets, manager.ca]) await block.close()
    restore()
    manager = await open()
    await manager.secrets.put('db', 'two')
    await until('the new value', () => task.signal.aborted || fileOf(task, 'db') === 'two')
    expect([task.signal.aborted, runs.length]).toEqual([false, 1])
  })

  it('reports an outage if the CA lacks the node, and its renewal hangs', async () => {
    const [clock, { ca, secrets }] = [createManualClock(), await openCluster()]
    const identity = await openWorkerIdentity(() => ca)
    const renewNow = vi.spyOn(identity, 'renewNow').mockReturnValue(new Promise(() => undefined))
    const ask = async () => JSON.stringify({ ...JSON.parse(await secrets.assignments(identity)), tag: null })
    const { errors } = startReceiver({ identity, ask, clock })
    await until('the renewal', () => renewNow.mock.calls.length > 0)
    await clock.advance(30_000)
    await until('the error', () => errors.length > 0)
    expect(errors).toMatchObject([{ name: 'TimeoutError', code: 'MANAGER_UNREACHABLE' }])
  })

  it('asks again if ask hangs, and once a second if the server never waits', async () => {
    const [clock, { ca, secrets }] = [createManualClock(), await openCluster()]
    const [identity, signals] = [await openWorkerIdentity(() => ca), [] as AbortSignal[]]
    const ask: ReceiveSecretsOptions['ask'] = async (_, { signal }) =>
      signals.push(signal) === 1
        ? await new Promise<never>(() => undefined)
        : Buffer.from(await secrets.assignments(identity))
    const { errors } = startReceiver({ identity, ask, clock })
    await until('the first call', () => signals.length > 0)
    await clock.advance(30_000)
    expect([signals[0]?.aborted, errors]).toMatchObject([true, [{ name: 'TimeoutError', code: 'MANAGER_UNREACHABLE' }]])
    expect(errors[0]?.message).toContain('ask has had no answer')
    const began = clock.now()
    await until('five calls', async () => await clock.advance(100).then(() => signals.length >= 5))
    expect(clock.now() - began).toBeGreaterThanOrEqual(2000)
  })

  it('starts a task when its tmpfs has room, and places removed files again', requires('mount'), async () => {
    const disk = mountSmallDisk()
    const clock = createManualClock()
    const { ca, secrets } = await openCluster({ clock })
    const identity = await openWorkerIdentity(() => ca)
    const ask = async (after: string) => await secrets.assignments(identity, after)
    const { errors, runs } = startReceiver({ identity, ask, tmpfs: disk.path })
    const waitFor = async (what: string, isDone: () => boolean) =>
      await until(what, async () => await clock.advance(10_000).then(isDone))
    await secrets.put('db', 'one')
    disk.fill()
    await secrets.grant({ taskId: 'a', nodeId: identity.nodeId, files: { db: 'db' } })
    await until('the report', () => errors.some(({ code }) => code === 'MOUNT_FULL'))
    expect(runs).toEqual([])
    disk.free()
    await waitFor('the task', () => runs.length > 0)
    rmSync(dirname(runs[0]!.directory), { recursive: true })
    await waitFor('the files', () => existsSync(`${runs[0]!.directory}/db`))
    expect([fileOf(runs[0]!, 'db'), runs.length]).toEqual(['one', 1])
  })

  it('places removed files again while no manager answers', async () => {
    const { link, secrets, grant, started, errors } = await setUp()
    await grant('a')
    const task = await started(0)
    link.failure = new Error('down')
    await secrets.put('db', 'two')
    await until('the outage', () => errors.length > 0)
    rmSync(dirname(task.directory), { recursive: true })
    await until('the files', () => existsSync(`${task.directory}/db`))
    expect(fileOf(task, 'db')).toBe('one')
  })

  it('gives onError the id of a task that fails or gets no files', async () => {
    const seen = new Set<string>()
    const onError = (error: Error & { code?: string }, taskId?: string) =>
      void seen.add(`${taskId} ${error.code ?? error.message}`)
    await (await setUp({ onError, run: async () => await Promise.reject(new Error('exit 1')) })).grant('a')
    const tmpfs = mkdtempSync('/dev/shm/leastwise-test-')
    const worker = await setUp({ onError, tmpfs })
    await worker.grant('first').then(async () => await worker.started(0))
    await worker.secrets.release('first')
    await until('the wipe', () => !existsSync(worker.runs[0]!.directory))
    rmSync(tmpfs, { recursive: true })
    await worker.grant('b')
    await until('both errors', () => seen.size === 2)
    expect([...seen].sort()).toEqual(['a exit 1', 'b MOUNT_FAILED'])
  })

  it('warns of each failed task by its id, and of a lasting error once until it has ended', () => {
    const emit = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => emit.mockRestore())
    const { report, endRound } = createReporter(undefined)
    for (const taskIds of [['a', 'b'], ['a', 'b'], ['a'], ['a', 'b']]) {
      for (const taskId of taskIds) report(new Error('full'), taskId)
      endRound()
    }
    const warningOf = (id: string) => [`receiveSecrets: task ${id}: full`, { code: 'LEASTWISE_WORKER_ERROR' }]
    expect(emit.mock.calls).toEqual(['a', 'b', 'b'].map(warningOf))
  })

  it('gives the files to owner, and to no other user', requires('root'), async () => {
    const { secrets, grant, started } = await setUp({ owner: { uid: 61_001, gid: 61_001 } })
    await grant('a')
    const task = await started(0)
    await secrets.put('db', 'two')
    await until('the new value', () => fileOf(task, 'db') === 'two')
    const readAs = (uid: number) =>
      spawnSync('cat', [`${task.directory}/db`], { uid, gid: uid, encoding: 'utf8' }).stdout
    expect([readAs(61_001), readAs(61_002), statSync(`${task.directory}/db`).mode & 0o777]).toEqual(['two', '', 0o400])
    expect(readdirSync(task.directory)).toEqual(['db'])
  })

  it('refuses wrong options before it asks', async () => {
    const { identity } = await setUp()
    const options = { identity, ask: async () => '', run: () => undefined }
    for (const change of [{ run: undefined }, { identity: {} }, { owner: { uid: 1 } }, { directory: 'a' }])
      await expect(receiveSecrets({ ...options, ...change } as never)).rejects.toThrow(TypeError)
    await expect(receiveSecrets({ ...options, signal: new AbortController() } as never)).rejects.toThrow('AbortSignal')
    await expect(receiveSecrets({ ...options, clock: { now: Date.now } } as never)).rejects.toThrow(
      'clock.sleep must be a function',
    )
  })
})
