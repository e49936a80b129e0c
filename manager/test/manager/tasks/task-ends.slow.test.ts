import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type NodeEvent, openManager, openNode, type TaskHandler } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

const LISTEN = '127.0.0.1:0'
const PASSWORD = '7 heron/"marsh"='
const secrets = { db: 'db' }

const bed = createTestbed()
let manager: Awaited<ReturnType<typeof bed.openManager>>
const joined = async (directory: string, more: object = {}) => {
  const { token } = await manager.tokens.create({ role: 'worker' })
  return await bed.openNode({ directory, managers: [manager.address], token, ...more })
}
const stateOf = (id: string): string | undefined => manager.tasks.list().find((task) => task.id === id)?.state

beforeAll(async () => {
  manager = await bed.openManager({ directory: 'manager', listen: LISTEN })
  await manager.secrets.create({ name: 'db', value: PASSWORD })
})
afterAll(bed.close)

describe('the result of a task handler', () => {
  type Work = (task: Parameters<TaskHandler>[0]) => unknown
  let work: Work
  let nodeId: string
  const events: NodeEvent[] = []
  const endOf = async (given: Work) => {
    work = given
    return await manager.tasks.ended((await manager.tasks.create({ nodeId, spec: {}, secrets })).id)
  }
  const throwing =
    (thrown: unknown): Work =>
    () => {
      throw thrown
    }
  beforeAll(async () => {
    const node = await joined('results', { onEvent: (event: NodeEvent) => events.push(event) })
    nodeId = node.id
    node.run((task) => work(task) as undefined)
  })

  it.each<readonly [string, Work, object]>([
    ['the end of a program', async (task) => await task.spawn('sh', ['-c', 'exit 3']), { exitCode: 3 }],
    ['only its code', async (task) => ({ code: (await task.spawn('sh', ['-c', 'exit 4'])).code }), { exitCode: 4 }],
    ['the result of spawnSync', () => spawnSync('sh', ['-c', 'exit 5']), { exitCode: 5 }],
    [
      'the end of a killed program',
      async (task) => await task.spawn('sh', ['-c', 'kill -9 $$']),
      { exitCode: null, message: 'ended by SIGKILL' },
    ],
    ['an error', () => new Error('no disk'), { message: 'the handler failed: no disk' }],
    ['a negative code', () => ({ exitCode: -2 }), { exitCode: -2 }],
    ['a code above 2^31', () => ({ exitCode: 3_221_225_477 }), { exitCode: null, message: 'exit code 3221225477' }],
    ['a code of 2^32', () => ({ exitCode: 2 ** 32, message: 'odd' }), { message: 'exit code 4294967296: odd' }],
    ['a fraction', () => ({ exitCode: 0.5 }), { exitCode: 1 }],
    ['NaN', () => ({ exitCode: Number.NaN }), { exitCode: 1 }],
    ['a bigint', () => ({ exitCode: 1n }), { exitCode: 1 }],
    ['a message that is no string', () => ({ message: {} }), { exitCode: 1 }],
  ])('the task fails if the handler returns %s', async (_what, given, end) => {
    expect(await endOf(given)).toMatchObject({ state: 'failed', ...end })
  })

  it('the task completes if the handler returns the result of a successful task.spawn, or an object with an unrelated "code" field', async () => {
    for (const given of [async (task) => await task.spawn('true'), () => ({ code: 200 })] satisfies Work[])
      expect(await endOf(given)).toMatchObject({ state: 'complete', exitCode: 0 })
  })

  it('a handler that throws any value fails only its own task', async () => {
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    const unreadable = Object.defineProperty(new Error(), 'message', { get: throwing(null) as () => never })
    for (const thrown of [undefined, null, 5, Symbol('x'), Object.create(null), proxy, unreadable] as unknown[])
      expect(await endOf(throwing(thrown))).toMatchObject({ state: 'failed', exitCode: 1 })
    expect((await endOf(throwing('out of paper'))).message).toBe('the handler failed: out of paper')
  })

  it('the result message is truncated to 512 characters, and is valid Unicode', async () => {
    expect((await endOf(() => ({ message: 'x'.repeat(5_000_000) }))).message).toBe('x'.repeat(512))
    expect((await endOf(() => ({ message: `${'x'.repeat(511)}😀` }))).message).toBe('x'.repeat(511))
    expect((await endOf(() => ({ message: 'a\ud800b' }))).message).toBe('a\ufffdb')
  })

  it('a node stays "ready" even if a handler\'s result message equals the worker\'s shutdown message, "the worker stops"', async () => {
    for (const exitCode of [0, 1]) await endOf(() => ({ exitCode, message: 'the worker stops' }))
    expect(manager.nodes.list().find(({ id }) => id === nodeId)?.state).toBe('ready')
  })

  it('secret values are masked in result messages, errors and events', async () => {
    expect((await endOf(() => ({ message: `as ${PASSWORD}, rows=127` }))).message).toBe('as ***, rows=127')
    expect((await endOf(throwing(Object.assign(new Error(PASSWORD), { code: PASSWORD })))).message).toBe('***: ***')
    // The cut at 512 characters would go through the secret.
    expect((await endOf(() => ({ message: 'x'.repeat(505) + PASSWORD }))).message).toBe(`${'x'.repeat(505)}***`)
    expect(JSON.stringify(events)).not.toContain('heron')
  })
})

describe('the tasks of a removed node', () => {
  it('finished tasks stay listed, unfinished tasks become orphaned, and tasks.ended rejects for the orphaned tasks', async () => {
    const node = await joined('retired')
    node.run(async ({ spec }, { signal }) => {
      if (spec === 'long') await once(signal, 'abort')
      return { message: 'paid' }
    })
    const done = await manager.tasks.ended((await manager.tasks.create({ nodeId: node.id, spec: 'short' })).id)
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: 'long', secrets })
    await until('the start', () => stateOf(id) === 'running')
    const waiting = expect(manager.tasks.ended(id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    await manager.nodes.evict(node.id)
    await waiting
    await node.closed

    await manager.close()
    manager = await bed.openManager({ directory: 'manager', listen: manager.address })
    expect(await manager.tasks.ended(done.id)).toEqual(done)
    expect(stateOf(id)).toBe('orphaned')
    await expect(manager.tasks.ended(id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    const output = manager.tasks.output(done.id)[Symbol.asyncIterator]()
    await expect(output.next()).rejects.toMatchObject({ code: 'OUTPUT_FORGOTTEN' })
    await manager.tasks.remove(id)
    expect(stateOf(id)).toBeUndefined()
  })
})

it('a worker saves task results to disk with secrets masked, and reports the results after a restart', async () => {
  const directory = tempDir()
  const place = { directory: join(directory, 'manager'), listen: LISTEN }
  await using first = await openManager(place)
  await first.secrets.create({ name: 'db', value: PASSWORD })
  const { token } = await first.tokens.create({ role: 'worker' })
  const home = { directory: join(directory, 'node'), managers: [first.address] }
  const seen: string[] = []
  const count = (name: string): number => seen.filter((event) => event === name).length
  await using node = await openNode({ ...home, token, onEvent: ({ event }) => seen.push(event) })
  const gate = new AbortController()
  node.run(async (task) => {
    await once(gate.signal, 'abort')
    if (task.spec === 'fails') execFileSync('false', [task.secret('db').toString()])
    return { message: 'receipt 52' }
  })
  const tasks = await Promise.all(
    ['works', 'fails'].map(async (spec) => await first.tasks.create({ nodeId: node.id, spec, secrets })),
  )
  await until('both starts', () => count('task-started') === 2)
  await first.close()
  gate.abort()
  await until('both ends', () => count('task-ended') === 2)
  await node.close()
  expect(readFileSync(join(home.directory, 'tasks.jsonl'), 'utf8')).not.toContain('heron')

  await using second = await openManager({ ...place, listen: first.address })
  await using _again = await openNode(home)
  expect(await Promise.all(tasks.map(async ({ id }) => await second.tasks.ended(id)))).toMatchObject([
    { state: 'complete', message: 'receipt 52' },
    { state: 'failed', message: 'the handler failed: Command failed: false ***' },
  ])
})
