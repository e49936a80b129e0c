import { once } from 'node:events'
import type { NodeEvent, NodeOptions, TaskHandler } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../../test/support/until.ts'

const HOUR_MS = 3_600_000
const PATIENT = { readyWithinMs: 60_000 }
const AT_ONCE = { readyWithinMs: 0 }

async function cluster() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const open = async () => await bed.openManager({ directory: 'manager', listen: '127.0.0.1:4242' })
  const manager = await open()
  const join = async (directory: string, { zone, ...more }: Partial<NodeOptions> & { readonly zone?: string } = {}) => {
    const { token } = await manager.tokens.create({ role: 'worker', ...(zone === undefined ? {} : { zone }) })
    return await bed.openNode({ directory, managers: [manager.address], token, ...more })
  }
  const hasFunction = async ({ id }: { readonly id: string }, name: string) =>
    await until(`the function ${name}`, () => manager.nodes.inspect(id).runs?.handlers.includes(name) === true)
  return { bed, manager, open, join, hasFunction }
}

/** A function whose tasks run until the test finishes them, or until they are stopped. */
function createJobs() {
  const started: string[] = []
  const ends = new EventTarget()
  const handler: TaskHandler = async ({ id }, { signal }) => {
    started.push(id)
    await once(ends, id, { signal })
  }
  const running = async ({ id }: { readonly id: string }) =>
    await until(`the start of ${id}`, () => started.includes(id))
  const finish = async (task: { readonly id: string }): Promise<void> => {
    await running(task)
    ends.dispatchEvent(new Event(task.id))
  }
  return { started, handler, running, finish }
}

describe('named task handlers', () => {
  it('a task that names a handler runs on the node that has registered that handler', async () => {
    const { manager, join } = await cluster()
    const [a, b] = await Promise.all([join('a'), join('b')])
    a.run('bill', ({ spec }) => ({ message: `bill ${JSON.stringify(spec)}` }))
    b.run('mail', () => ({ message: 'mail' }))
    b.run(() => ({ message: 'unnamed' }))
    const run = async (task: object) => await manager.tasks.ended((await manager.tasks.create(task, PATIENT)).id)
    expect(await run({ handler: 'bill' })).toMatchObject({ nodeId: a.id, handler: 'bill', message: 'bill undefined' })
    expect(await run({ handler: 'bill', spec: [1] })).toMatchObject({ nodeId: a.id, message: 'bill [1]' })
    expect(await run({ handler: 'mail' })).toMatchObject({ nodeId: b.id, message: 'mail' })
    expect(await run({ spec: {} })).toMatchObject({ nodeId: b.id, message: 'unnamed' })
    a.run('late', () => ({ message: 'late' }))
    expect(await manager.tasks.create({ handler: 'late' })).toMatchObject({ nodeId: a.id })

    await expect(manager.tasks.create({ handler: 'none' }, AT_ONCE)).rejects.toThrow("node.run('none', fn)")
    await expect(manager.tasks.create({ handler: 'mail', nodeId: a.id }, AT_ONCE)).rejects.toThrowCode('NO_NODE_READY')
  })

  it('a restarted manager learns about a handler that a node registered while the manager was down', async () => {
    const { bed, manager, open, join } = await cluster()
    const node = await join('a')
    await manager.close()
    node.run('bill', () => ({ message: 'done' }))
    const again = await open()
    await bed.advance(20_000)
    const { id } = await again.tasks.create({ handler: 'bill' }, PATIENT)
    expect(await again.tasks.ended(id)).toMatchObject({ message: 'done' })
  })

  it('a task that arrives before its named handler is registered waits for that handler, and does not run in the default handler', async () => {
    const { bed, manager, join, hasFunction } = await cluster()
    const first = await join('a')
    first.run('bill', () => undefined)
    await hasFunction(first, 'bill')
    await first.close()
    const { id } = await manager.tasks.create({ nodeId: first.id, handler: 'bill', spec: {} })
    const events: NodeEvent[] = []
    const node = await join('a', { onEvent: (event) => events.push(event) })
    node.run(() => ({ message: 'unnamed' }))
    await until('the task', () => events.some((event) => event.event === 'assigned' && event.tasks === 1))
    await bed.advance(2000)
    expect(events).toContainEqual(expect.objectContaining({ event: 'handler-missing', taskId: id }))
    node.run('bill', () => ({ message: 'bill' }))
    expect(await manager.tasks.ended(id)).toMatchObject({ message: 'bill' })
  })

  it('node.run refuses an invalid handler name, a duplicate name, and too many names', async () => {
    const { manager, join, hasFunction } = await cluster()
    const node = await join('a')
    const register = (name: string) => () => {
      node.run(name, () => undefined)
    }
    for (const name of ['', 'a b', '-a', 'x'.repeat(65)]) {
      expect(register(name)).toThrow(TypeError)
      await expect(manager.tasks.create({ handler: name })).rejects.toThrowCode('TASK_INVALID')
    }
    const names = Array.from({ length: 60 }, (_, at) => String(at).padEnd(64, 'x'))
    for (const name of names) register(name)()
    expect(register(names[0]!)).toThrow('already')
    expect(register('y'.repeat(64))).toThrow(RangeError)
    await hasFunction(node, names[59]!)
    for (const more of [{ command: ['true'] }, { image: 'mariadb' }, { env: { A: 'b' } }, { secretSignal: 'HUP' }])
      await expect(manager.tasks.create({ handler: 'bill', ...more })).rejects.toThrowCode('TASK_INVALID')
  })
})

describe('tasks that have a "spec" field and no handler name', () => {
  it('the task waits on its assigned node until node.run registers a default handler', async () => {
    const { manager, join } = await cluster()
    const node = await join('a')
    const { id } = await manager.tasks.create({ spec: {} })
    node.run(() => ({ message: 'done' }))
    expect(await manager.tasks.ended(id)).toMatchObject({ message: 'done' })
  })

  it('the task is never assigned to a node without a default handler, even if the only node with a default handler is drained', async () => {
    const { manager, join } = await cluster()
    const [, runner] = (await Promise.all([join('a'), join('b')])).sort((a, b) => (a.id < b.id ? -1 : 1))
    runner.run(createJobs().handler)
    const tasks = await Promise.all([1, 2, 3].map((spec) => manager.tasks.create({ spec })))
    expect(tasks.map(({ nodeId }) => nodeId)).toEqual([runner.id, runner.id, runner.id])
    await manager.nodes.drain(runner.id)
    await expect(manager.tasks.create({ spec: 4 })).rejects.toThrowCode('NO_NODE_READY')
  })
})

it("a task is assigned only to a node that may read the task's secrets, even if another node offers the task's handler", async () => {
  const { manager, join } = await cluster()
  await manager.secrets.create({ name: 'db', value: 'heron', zone: 'api' })
  const [web, jobs] = [await join('web', { zone: 'web' }), createJobs()]
  web.run('bill', jobs.handler)
  const task = { handler: 'bill', secrets: { db: 'db' } }
  await expect(manager.tasks.create(task)).rejects.toThrowCode('SECRET_WRONG_ZONE')
  const waiting = manager.tasks.create(task, PATIENT)
  const api = await join('api', { zone: 'api' })
  api.run('bill', createJobs().handler)
  expect([(await waiting).nodeId, (await manager.tasks.create(task)).nodeId]).toEqual([api.id, api.id])
  await api.close()
  await until('the node is away', () => manager.nodes.inspect(api.id).state !== 'ready')
  await expect(manager.tasks.create(task, AT_ONCE)).rejects.toThrow('no worker that may have the secrets')
  expect(jobs.started).toEqual([])
})

it('a drained node finishes its tasks and gets no new tasks until it is undrained, even after a manager restart', async () => {
  const { bed, manager, open, join } = await cluster()
  const [node, jobs] = [await join('a'), createJobs()]
  node.run('job', jobs.handler)
  const task = await manager.tasks.create({ handler: 'job' }, PATIENT)
  for (const _ of [1, 2]) expect(await manager.nodes.drain(node.id)).toMatchObject({ drained: true, activeTasks: 1 })
  for (const where of [{}, { nodeId: node.id }])
    await expect(manager.tasks.create({ handler: 'job', ...where }, AT_ONCE)).rejects.toThrow('node undrain')
  await jobs.finish(task)
  expect(await manager.tasks.ended(task.id)).toMatchObject({ state: 'complete' })
  await expect(manager.nodes.drain(manager.nodes.list({ role: 'manager' })[0]!.id)).rejects.toThrowCode('NOT_FOUND')

  await manager.close()
  const again = await open()
  await bed.advance(20_000)
  expect(again.nodes.list({ role: 'worker' })).toMatchObject([{ drained: true }])
  const waiting = again.tasks.create({ handler: 'job' }, PATIENT)
  for (const _ of [1, 2]) expect(await again.nodes.undrain(node.id)).not.toHaveProperty('drained')
  await jobs.running(await waiting)
})

describe('the maxTasks limit of a node', () => {
  it('a node gets at most maxTasks tasks at a time, and gets the next task when a running task ends', async () => {
    const { manager, join, hasFunction } = await cluster()
    const [node, jobs] = [await join('a', { maxTasks: 2 }), createJobs()]
    node.run('job', jobs.handler)
    await hasFunction(node, 'job')
    const tries = await Promise.allSettled([1, 2, 3, 4].map(() => manager.tasks.create({ handler: 'job' }, AT_ONCE)))
    expect(tries.flatMap((one) => (one.status === 'rejected' ? [String(one.reason)] : []))).toEqual([
      expect.stringContaining('limit of tasks'),
      expect.stringContaining('limit of tasks'),
    ])
    const waiting = manager.tasks.create({ handler: 'job' }, PATIENT)
    await jobs.finish(manager.tasks.list()[0]!)
    await jobs.running(await waiting)
    expect(manager.nodes.inspect(node.id)).toMatchObject({ activeTasks: 2, runs: { maxTasks: 2 } })
    await expect(join('b', { maxTasks: 0 })).rejects.toThrow('maxTasks')
  })

  it('tasks.create calls that wait for free capacity on a node resolve in order, even if one waiting call is aborted or times out', async () => {
    const { manager, join, hasFunction } = await cluster()
    const [node, jobs] = [await join('a', { maxTasks: 1 }), createJobs()]
    node.run('job', jobs.handler)
    await hasFunction(node, 'job')
    const first = await manager.tasks.create({ handler: 'job' })
    const stop = new AbortController()
    const aborted = Promise.allSettled(
      ['other', 'job'].map((handler) => manager.tasks.create({ handler }, { ...PATIENT, signal: stop.signal })),
    )
    const waiting = [1, 2, 3].map((spec) => manager.tasks.create({ handler: 'job', spec }, PATIENT))
    await expect(manager.tasks.create({ handler: 'job', spec: 4 }, { readyWithinMs: 20 })).rejects.toThrow('limit')
    stop.abort(new Error('enough'))
    expect(await aborted).toMatchObject([{ reason: { message: 'enough' } }, { reason: { message: 'enough' } }])
    await jobs.finish(first)
    for (const created of waiting) await jobs.finish(await created)
    expect(jobs.started.map((id) => manager.tasks.inspect(id).spec)).toEqual([undefined, 1, 2, 3])
  })

  it('tasks that are queued on a full node run in order unless removed, and time in the queue does not count toward timeoutMs', async () => {
    const { bed, manager, join } = await cluster()
    const [node, jobs] = [await join('a', { maxTasks: 1 }), createJobs()]
    node.run(jobs.handler)
    const create = async (more = {}) => await manager.tasks.create({ nodeId: node.id, spec: {}, ...more }, PATIENT)
    const [first, removed, last] = [await create(), await create(), await create({ timeoutMs: HOUR_MS })]
    await jobs.running(first)
    await manager.tasks.remove(removed.id)
    await bed.advance(2 * HOUR_MS)
    expect(jobs.started).toEqual([first.id])
    await jobs.finish(first)
    await bed.advance(20_000)
    await jobs.finish(last)
    expect(await manager.tasks.ended(last.id)).toMatchObject({ state: 'complete' })
    expect(jobs.started).toEqual([first.id, last.id])
  })
})

describe('task time limits', () => {
  it("a worker stops a handler at the task's time limit and wipes the task's secret, even while the manager is down", async () => {
    const { bed, manager, open, join } = await cluster()
    await manager.secrets.create({ name: 'db', value: 'heron' })
    const [node, jobs] = [await join('a'), createJobs()]
    let value: Uint8Array = new Uint8Array()
    node.run(async (task, options) => {
      value = task.secret('db')
      await jobs.handler(task, options)
    })
    const task = await manager.tasks.create({ spec: {}, secrets: { db: 'db' }, timeoutMs: HOUR_MS }, PATIENT)
    await jobs.running(task)
    await manager.close()
    await bed.advance(HOUR_MS - 300_000)
    expect(Buffer.from(value).toString()).toBe('heron')
    await bed.advance(600_000)
    await until('the wiped value', () => value.every((byte) => byte === 0))
    const again = await open()
    await bed.advance(60_000)
    const message = 'aborted after its time limit of 1h'
    expect(await again.tasks.ended(task.id)).toMatchObject({ state: 'failed', exitCode: null, message })
  })

  it('a task fails if its handler returns after the time limit, or never returns', async () => {
    const { manager, join } = await cluster()
    const node = await join('a')
    node.run('late', async (_task, { signal }) => {
      if (!signal.aborted) await once(signal, 'abort')
      return { exitCode: 0, message: 'half' }
    })
    node.run('stuck', async () => await new Promise(() => undefined))
    const run = async (task: object) =>
      await manager.tasks.ended((await manager.tasks.create({ timeoutMs: 50, ...task }, PATIENT)).id)
    expect([await run({ handler: 'late' }), await run({ handler: 'stuck', stopGraceMs: 1 })]).toMatchObject([
      { state: 'failed', exitCode: null, message: 'exit code 0 after its time limit of 50 ms: half' },
      {
        state: 'failed',
        exitCode: null,
        message: 'abandoned after its time limit of 50 ms: the function has not returned, and may still run',
      },
    ])
    await expect(run({ handler: 'late', timeoutMs: 0 })).rejects.toThrowCode('TASK_INVALID')
  })
})

describe('idempotency keys of tasks', () => {
  it('tasks.create returns the same task for the same key until that task is removed, even after a manager restart', async () => {
    const { manager, open, join, hasFunction } = await cluster()
    await manager.secrets.create({ name: 'db', value: 'heron' })
    const [node, jobs] = [await join('a', { maxTasks: 1 }), createJobs()]
    node.run('job', jobs.handler)
    await hasFunction(node, 'job')
    const task = { key: 'invoice 7', handler: 'job', spec: { a: 1, b: 2 }, secrets: { x: 'db', y: 'db' } }
    const [first, second] = await Promise.all([1, 2].map(() => manager.tasks.create(task, AT_ONCE)))
    const { id } = first!
    expect(second).toMatchObject({ id, key: 'invoice 7' })
    await jobs.finish({ id })
    await manager.tasks.ended(id)
    await manager.secrets.remove('db')
    await node.close()
    await manager.close()

    const again = await open()
    const reordered = { ...task, spec: { b: 2, a: 1 }, secrets: { y: 'db', x: 'db' } }
    expect(await again.tasks.create(reordered)).toMatchObject({ id, state: 'complete' })
    expect([again.tasks.list({ key: 'invoice 7' }).length, jobs.started]).toEqual([1, [id]])
    await again.tasks.remove(id)
    expect((await again.tasks.create({ key: task.key, nodeId: node.id, spec: 1 })).id).not.toBe(id)
  })

  it('tasks.create refuses an idempotency key that is invalid, or that is already used for a different task definition', async () => {
    const { manager, join } = await cluster()
    const node = await join('a', { zone: 'api' })
    const task = { key: 'k', spec: 1 }
    const { id } = await manager.tasks.create(task)
    const changes = [{ spec: 2 }, { zone: 'api' }, { nodeId: node.id }, { timeoutMs: 1 }, { secrets: { a: 'a' } }]
    for (const change of changes)
      await expect(manager.tasks.create({ ...task, ...change })).rejects.toThrowCode('TASK_KEY_IN_USE')
    const rivals = await Promise.allSettled([1, 2].map((spec) => manager.tasks.create({ key: 'race', spec })))
    expect(rivals).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'TASK_KEY_IN_USE' } }])
    for (const key of ['', 'a\nb', 'x'.repeat(257)])
      await expect(manager.tasks.create({ ...task, key })).rejects.toThrowCode('TASK_INVALID')
    expect(manager.tasks.list({ key: 'k' })).toMatchObject([{ id }])
  })
})
