import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NewTask, NodeEvent, TaskHandler } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

const PASSWORD = 'sand-martin'
/** No test waits this long in real time, even on a slow machine. */
const LONG_MS = 600_000

const forever = async (): Promise<never> => await new Promise<never>(() => undefined)

async function openCluster(handler?: TaskHandler) {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  await manager.secrets.create({ name: 'db', value: PASSWORD })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const events: NodeEvent[] = []
  const onEvent = (event: NodeEvent): unknown => events.push(event)
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token, onEvent })
  if (handler !== undefined) node.run(handler)
  const taskOf = (id: string) => manager.tasks.list().find((task) => task.id === id)
  const start = async (task: NewTask): Promise<string> => {
    const { id } = await manager.tasks.create({ nodeId: node.id, secrets: { db: 'db' }, ...task })
    await until('the start', () => taskOf(id)?.state === 'running')
    return id
  }
  const hasEnded = (id: string): boolean => events.some((one) => one.event === 'task-ended' && one.taskId === id)
  const startWaiting = async (spec: string): Promise<string> => {
    const { id } = await manager.tasks.create({ nodeId: node.id, secrets: { db: 'db' }, spec })
    await until('the assignment', () => events.some((one) => one.event === 'assigned' && one.tasks > 0))
    await bed.advance(2000)
    await until('the wait', () => events.some((one) => one.event === 'handler-missing' && one.taskId === id))
    return id
  }
  return { bed, manager, node, taskOf, start, startWaiting, hasEnded }
}
type Cluster = Awaited<ReturnType<typeof openCluster>>

const STOPS: readonly (readonly [string, (cluster: Cluster, id: string) => Promise<void>])[] = [
  [
    'tasks.remove',
    async ({ manager, hasEnded }, id) => {
      await manager.tasks.remove(id)
      await until('the end', () => hasEnded(id))
    },
  ],
  [
    'node.close',
    async ({ node }) => {
      await node.close()
    },
  ],
]

/** On SIGTERM it waits for the file `go`, copies its secret to `copy`, and exits with 0. */
function cleanUpProgram() {
  const directory = tempDir()
  const cleanUp = 'touch told; until [ -e go ]; do sleep 0.02; done; cat "$LEASTWISE_SECRETS_DIR/db" >copy; exit 0'
  const script = `cd "$0"; trap '${cleanUp}' TERM; echo "$LEASTWISE_SECRETS_DIR" >place; touch ready; while :; do sleep 0.02; done`
  return {
    args: ['-c', script, directory],
    reached: async (name: string) => await until(name, () => existsSync(join(directory, name))),
    read: (name: string) => readFileSync(join(directory, name), 'utf8').trim(),
    go: () => {
      writeFileSync(join(directory, 'go'), '')
    },
  }
}

describe.each(STOPS)('a task that is stopped by %s', (_name, stop) => {
  it("the task's secret stays available until the handler has returned", async () => {
    const cleanUp = new AbortController()
    let [key, isTold, seen]: [Buffer | null, boolean, string] = [null, false, '']
    const cluster = await openCluster(async (task, { signal }) => {
      key = task.secret('db')
      await once(signal, 'abort')
      isTold = true
      await once(cleanUp.signal, 'abort')
      seen = `${String(key)} ${(await task.spawn('sh', ['-c', 'cat "$LEASTWISE_SECRETS_DIR/db"'])).stdout}`
    })
    const stopping = stop(cluster, await cluster.start({ spec: {}, stopGraceMs: LONG_MS }))
    await until('the abort', () => isTold)
    await cluster.bed.advance(60_000)
    cleanUp.abort()
    await stopping
    expect([seen, key]).toEqual([`${PASSWORD} ${PASSWORD}`, Buffer.alloc(PASSWORD.length)])
  })

  it.each(['command', 'spawned program'])("the secret files stay until the task's %s has exited", async (kind) => {
    const program = cleanUpProgram()
    // The function passes its signal on, and returns before the program has exited.
    const cluster = await openCluster(async (task, { signal }) => {
      await Promise.race([task.spawn('sh', program.args, { signal }), once(signal, 'abort')])
    })
    const work = kind === 'command' ? { command: ['sh', ...program.args] } : { spec: {} }
    const id = await cluster.start({ ...work, stopGraceMs: LONG_MS })
    await program.reached('ready')
    const stopping = stop(cluster, id)
    await program.reached('told')
    program.go()
    await stopping
    expect(program.read('copy')).toBe(PASSWORD)
    expect(existsSync(program.read('place'))).toBe(false)
    expect(cluster.taskOf(id)?.state).not.toBe('complete')
  })

  it('the worker stops waiting for the handler after the default grace period of ten seconds', async () => {
    const signals: AbortSignal[] = []
    const cluster = await openCluster(async (_task, { signal }) => {
      signals.push(signal)
      await forever()
    })
    const id = await cluster.start({ spec: {} })
    const before = cluster.bed.now()
    const stopped = stop(cluster, id).then(cluster.bed.now)
    await until('the abort', () => signals[0]?.aborted === true)
    await cluster.bed.advance(5000)
    await cluster.bed.advance(5000)
    expect((await stopped) - before).toBeGreaterThanOrEqual(9990)
    expect(cluster.hasEnded(id)).toBe(true)
  })

  it('evicting the node kills the task at once, even during the grace period', async () => {
    const program = cleanUpProgram()
    const cluster = await openCluster()
    const id = await cluster.start({ command: ['sh', ...program.args], stopGraceMs: LONG_MS })
    await program.reached('ready')
    const stopping = stop(cluster, id)
    await program.reached('told')
    await cluster.manager.nodes.evict(cluster.node.id)
    expect(await cluster.node.closed).toBe('evicted')
    await stopping
    expect(existsSync(program.read('place'))).toBe(false)
  })
})

describe('the tasks of a closing node', () => {
  it('a task is reported as complete only if its handler finished the work instead of giving up on the abort signal', async () => {
    const closing = new AbortController()
    const handlers: Readonly<Record<string, TaskHandler>> = {
      unaware: async () => {
        await once(closing.signal, 'abort')
      },
      finishes: async (_task, { signal }) => await once(signal, 'abort').then(() => ({ exitCode: 0, message: 'paid' })),
      halfWay: async (_task, { signal }) => await once(signal, 'abort').then(() => ({ message: '3 of 9 paid' })),
      givesUp: async (_task, { signal }) => {
        await once(signal, 'abort')
      },
      watches: async (task) => {
        for await (const value of task.secrets.watch('db')) expect(String(value)).toBe(PASSWORD)
      },
      fails: async (_task, { signal }) => {
        await once(signal, 'abort')
        throw new Error(`no rollback as ${PASSWORD}`)
      },
    }
    const { node, start, taskOf } = await openCluster(
      async (task, options) => await handlers[task.spec as string]?.(task, options),
    )
    const ids = await Promise.all(Object.keys(handlers).map(async (spec) => await start({ spec })))
    const closed = node.close()
    closing.abort()
    await closed
    const stopped = { state: 'failed', exitCode: null, message: 'aborted when its worker was stopped' }
    expect(ids.map(taskOf)).toMatchObject([
      { state: 'complete' },
      { state: 'complete', message: 'paid' },
      { ...stopped, message: 'aborted when its worker was stopped: 3 of 9 paid' },
      stopped,
      stopped,
      { state: 'failed', message: 'exit code 1 when its worker was stopped: the handler failed: no rollback as ***' },
    ])
  })

  it("during a task's grace period, the task is not reported as lost and the node gets no new task", async () => {
    const done = new AbortController()
    const { bed, manager, node, start, taskOf } = await openCluster(
      async () => await once(done.signal, 'abort').then(() => ({ message: 'paid' })),
    )
    const id = await start({ spec: {}, stopGraceMs: LONG_MS })
    const ended = manager.tasks.ended(id, { lostAfterMs: 5000 })
    const closed = node.close()
    await until('the news', () => taskOf(id)?.message === 'the worker stops')
    await expect(manager.tasks.create({ spec: {} })).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    await bed.advance(60_000)
    done.abort()
    expect(await ended).toMatchObject({ state: 'complete', message: 'paid' })
    await closed
  })

  it('a task with a grace period of 0 is killed with SIGKILL at once', async () => {
    const { node, start, taskOf } = await openCluster()
    const id = await start({ command: ['sleep', '600'], stopGraceMs: 0 })
    await node.close()
    expect(taskOf(id)).toMatchObject({ stopGraceMs: 0, message: 'ended by SIGKILL when its worker was stopped' })
  })
})

it('a task that is removed before node.run is called never starts', async () => {
  const { manager, node, startWaiting } = await openCluster()
  await manager.tasks.remove(await startWaiting('removed'))
  // A command does not wait for the handler, and arrives after the removal.
  await manager.tasks.ended((await manager.tasks.create({ nodeId: node.id, command: ['true'] })).id)
  const begun: unknown[] = []
  node.run(({ spec }) => void begun.push(spec))
  await manager.tasks.ended((await manager.tasks.create({ nodeId: node.id, spec: 'next' })).id)
  expect(begun).toEqual(['next'])
})

it('a task stays "assigned" until node.run is called, even across a restart of the node', async () => {
  const { bed, manager, node, taskOf, startWaiting } = await openCluster()
  const id = await startWaiting('kept')
  expect(taskOf(id)?.state).toBe('assigned')
  await node.close()
  const next = await bed.openNode({ directory: 'node', managers: [manager.address] })
  next.run((task) => ({ message: `${String(task.spec)} ${task.secret('db').length}` }))
  expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete', message: `kept ${PASSWORD.length}` })
})

it("a task's grace period must be a whole number of milliseconds, and at most one hour", async () => {
  const { manager } = await openCluster()
  for (const stopGraceMs of [-1, 0.5, Number.POSITIVE_INFINITY])
    await expect(manager.tasks.create({ spec: {}, stopGraceMs })).rejects.toThrow(TypeError)
  await expect(manager.tasks.create({ spec: {}, stopGraceMs: 3_600_001 })).rejects.toMatchObject({
    code: 'TASK_INVALID',
  })
})

it('closing a testbed does not wait for the grace periods of tasks', async () => {
  const { bed, start, hasEnded } = await openCluster(forever)
  const id = await start({ spec: {}, stopGraceMs: LONG_MS })
  await bed.close()
  expect(hasEnded(id)).toBe(true)
})

it('a task that repeats the command of a removed task waits for its end, and another task starts at once', async () => {
  const program = cleanUpProgram()
  const { manager, node, start, taskOf, hasEnded } = await openCluster()
  const command = ['sh', ...program.args]
  const first = await start({ command, stopGraceMs: LONG_MS })
  await program.reached('ready')
  await manager.tasks.remove(first)
  await program.reached('told')
  const second = await manager.tasks.create({ nodeId: node.id, command: [...command, '--verbose'], stopGraceMs: 0 })
  await manager.tasks.ended((await manager.tasks.create({ nodeId: node.id, command: ['sh', '-c', 'true'] })).id)
  expect(taskOf(second.id)?.state).toBe('assigned')
  program.go()
  await until('the replacement', () => taskOf(second.id)?.state === 'running')
  expect(hasEnded(first)).toBe(true)
})

it.each([
  ['starts at once', '', 'running'],
  ['waits if the removed task has a port', 'IO::Socket::INET->new(Listen => 1, LocalAddr => "127.0.0.1")', 'assigned'],
  ['waits if the removed task has a lock', 'do { open my $f, "<", $^X; flock $f, 1; $f }', 'assigned'],
])('a task with another last operand than a removed task %s', async (_title, held, state) => {
  const { bed, manager, node, taskOf } = await openCluster()
  const script = `$| = 1; $held = ${held || '0'}; $SIG{TERM} = "IGNORE"; print "up\\n"; sleep 1 while 1`
  const run = async (operand: string, stopGraceMs: number) => {
    const command = ['perl', '-MIO::Socket::INET', '-e', script, operand]
    return (await manager.tasks.create({ nodeId: node.id, command, stopGraceMs })).id
  }
  const first = await run('bob', LONG_MS)
  for await (const _ of manager.tasks.output(first, { follow: true })) break
  await manager.tasks.remove(first)
  const second = await run('cyd', 0)
  await manager.tasks.ended((await manager.tasks.create({ nodeId: node.id, command: ['sh', '-c', 'true'] })).id)
  await until(`the state ${state}`, () => taskOf(second)?.state === state)
  await bed.advance(LONG_MS)
})

it('a short secret is masked in a thrown error and in a failed result, but not in a successful result', async () => {
  const text = `{"rows":1210,"password":"${PASSWORD}"}`
  const { manager, node } = await openCluster(({ spec }) => {
    if (spec === 'throws') throw new Error(text)
    return spec === 'fails' ? { exitCode: 1, message: text } : { message: text }
  })
  await manager.secrets.create({ name: 'shard', value: '2' })
  const run = async (spec: string) => {
    const { id } = await manager.tasks.create({ nodeId: node.id, spec, secrets: { db: 'db', shard: 'shard' } })
    return (await manager.tasks.ended(id)).message
  }
  expect(await run('returns')).toBe('{"rows":1210,"password":"***"}')
  expect(await run('fails')).toBe('{"rows":1***10,"password":"***"}')
  expect(await run('throws')).toBe('the handler failed: {"rows":1***10,"password":"***"}')
})
