import { EventEmitter, once } from 'node:events'
import { existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type HandledTask, type Node, type NodeEvent, openManager, openNode, type TaskHandler } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it, onTestFinished } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'

const LISTEN = '127.0.0.1:0'
const secrets = { password: 'db-password', 'api-key': 'api-key' }

describe('task handlers', () => {
  const bed = createTestbed()
  const events: NodeEvent[] = []
  let manager: Awaited<ReturnType<typeof bed.openManager>>
  const joined = async (directory: string, more: object = {}): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return await bed.openNode({ directory, managers: [manager.address], token, ...more })
  }
  const messageOf = async (node: Node, more: object = {}): Promise<string | undefined> => {
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: {}, ...more })
    return (await manager.tasks.ended(id)).message
  }
  beforeAll(async () => {
    manager = await bed.openManager({ directory: 'manager', listen: LISTEN })
    await manager.secrets.create({ name: 'db-password', value: 'correct horse' })
    await manager.secrets.create({ name: 'api-key', value: new Uint8Array([0, 255]) })
    await manager.secrets.create({ name: 'of-others', value: 'kingfisher' })
  })
  afterAll(async () => {
    await manager.close()
  })

  it("a handler can read its task's secrets by file name until the task ends", async () => {
    await using node = await joined('reads')
    const kept: { task?: HandledTask; password?: Buffer } = {}
    node.run((task) => {
      Object.assign(kept, { task, password: task.secret('password') })
      return { message: `${task.secret('password').toString().length} ${task.secret('api-key').toString('hex')}` }
    })
    expect(await messageOf(node, { secrets })).toBe('13 00ff')
    expect(kept.password).toEqual(Buffer.alloc(13))
    expect(() => kept.task?.secret('password')).toThrow(expect.objectContaining({ code: 'TASK_INVALID' }))
    await expect(kept.task?.spawn('true')).rejects.toMatchObject({ code: 'TASK_INVALID' })
  })

  it("the error for an unknown secret name lists the task's secrets", async () => {
    await using node = await joined('asks')
    node.run((task) => {
      task.secret('of-others')
    })
    expect(await messageOf(node, { secrets })).toMatch(/^SECRET_NOT_GRANTED: .*it has api-key, password$/)
    expect(await messageOf(node)).toMatch(/^SECRET_NOT_GRANTED: .*it has none$/)
  })

  it('no secret file is written until the handler starts a program', async () => {
    await using node = await joined('files')
    const root = join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), `leastwise-test-${node.id}`)
    node.run(async (task) => {
      const before = existsSync(join(root, task.id))
      const [first, second] = await Promise.all([
        task.spawn('sh', ['-c', 'cat "$LEASTWISE_SECRETS_DIR/password" | wc -c']),
        task.spawn('sh', ['-c', 'ls "$LEASTWISE_SECRETS_DIR"']),
      ])
      return { message: `${String(before)} ${first.stdout.trim()} ${second.stdout}` }
    })
    expect(await messageOf(node, { secrets })).toBe('false 13 api-key\npassword\n')
  })

  it('a program that the handler starts but does not await is killed', async () => {
    await using node = await joined('leaves')
    let left: ReturnType<HandledTask['spawn']> | undefined
    node.run((task) => {
      left = task.spawn('sleep', ['1000'])
      return { message: 'done' }
    })
    expect(await messageOf(node, { secrets })).toBe('done')
    // The program never started, or was killed.
    const end = await left?.then(
      ({ signal }) => signal,
      (error: unknown) => (error as { code?: string }).code,
    )
    expect(['SIGKILL', 'TASK_INVALID']).toContain(end)
  })

  it("closing a node stops the handler, and reports the task's end to the manager before disconnecting", async () => {
    const node = await joined('closes')
    const begun = new EventEmitter()
    node.run(async (_task, { signal }) => {
      begun.emit('begun')
      await once(signal, 'abort')
    })
    const beginning = once(begun, 'begun')
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
    await beginning
    await node.close()
    expect(await manager.tasks.ended(id, { signal: AbortSignal.timeout(5000) })).toMatchObject({
      ...{ state: 'failed', message: 'aborted when its worker was stopped' },
    })
  })

  it('an error from spawn does not quote the arguments', async () => {
    await using node = await joined('quotes')
    const key = 'first\0half'
    node.run(async ({ spawn }) => {
      const cwds = [key, `/dev/null//first`, 'first'.repeat(100)]
      const calls = [spawn(key), spawn('echo', [key]), ...cwds.map(async (cwd) => await spawn('true', [], { cwd }))]
      const errors = await Promise.all(calls.map(async (call) => await call.then(() => 'started', String)))
      return { message: errors.map((text) => (/first|started/.test(text) ? text : 'refused')).join() }
    })
    expect(await messageOf(node)).toBe('refused,refused,refused,refused,refused')
  })

  it('the task fails if the handler returns an array that contains the result of a failed task.spawn', async () => {
    await using node = await joined('lists')
    node.run(async ({ spec, spawn }) => {
      const calls = (spec as string[]).map(async (script) => await spawn('sh', ['-c', script]))
      return calls.length === 1 ? ((await Promise.allSettled(calls)) as object) : await Promise.all(calls)
    })
    expect(await messageOf(node, { spec: ['true', 'true'] })).toBe('complete')
    expect(await messageOf(node, { spec: ['true', 'exit 3', 'exit 4'] })).toBe('exit code 3')
    expect(await messageOf(node, { spec: ['true', 'kill -KILL $$'] })).toBe('ended by SIGKILL')
    expect(await messageOf(node, { spec: ['exit 5'] })).toBe('exit code 5')
  })

  it("if a handler throws a value that is not an Error, the message names the value's type", async () => {
    await using node = await joined('throws')
    node.run(({ spec }) => {
      throw spec
    })
    expect(await messageOf(node, { spec: null })).toBe('the handler failed: it threw null instead of an Error')
    expect(await messageOf(node, { spec: 4711 })).toMatch(/it threw a value of type number instead of an Error$/)
  })

  it('many concurrent tasks, programs and waits cause no listener leak warning', async () => {
    const warned: string[] = []
    const hear = ({ message }: Error): unknown => warned.push(message)
    process.on('warning', hear)
    onTestFinished(() => {
      process.off('warning', hear)
    })
    const many = async <Value>(act: (at: number) => Promise<Value>): Promise<Value[]> =>
      await Promise.all(Array.from({ length: 12 }, async (_, at) => await act(at)))
    await using node = await joined('busy')
    node.run(async ({ spec, spawn }, { signal }) => {
      await many(async () => await pause(1, null, { signal }))
      return spec === 0 ? await many(async () => await spawn('sleep', ['0.2'])) : {}
    })
    expect(new Set(await many(async (spec) => await messageOf(node, { spec })))).toEqual(new Set(['complete']))
    expect(warned).toEqual([])
  })

  it('a handler that returns an invalid result causes one warning', async () => {
    const warned: string[] = []
    const hear = ({ message }: Error): unknown => warned.push(message)
    process.on('warning', hear)
    onTestFinished(() => {
      process.off('warning', hear)
    })
    await using node = await joined('chatty')
    node.run(({ spec }) => spec as object)
    for (const spec of [null, { message: 'heard' }])
      expect(await messageOf(node, { spec })).toMatch(/^(complete|heard)$/)
    expect(warned).toEqual([])
    for (const spec of ['done', { rows: 5 }]) expect(await messageOf(node, { spec })).toBe('complete')
    expect(warned).toEqual([expect.stringContaining('{ exitCode, message } or nothing')])
  })

  it('node.run accepts only one default handler, and a task that arrives before that handler is registered causes handler-missing', async () => {
    await using node = await joined('late', { onEvent: (event: NodeEvent) => events.push(event) })
    expect(() => {
      ;(node.run as () => void)()
    }).toThrow(TypeError)
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
    const missing = (): readonly NodeEvent[] => events.filter(({ event }) => event === 'handler-missing')
    await expect.poll(missing, { timeout: 20_000 }).toEqual([expect.objectContaining({ taskId: id })])
    node.run(() => ({ message: 'late' }))
    expect((await manager.tasks.ended(id)).message).toBe('late')
    expect(missing()).toHaveLength(1)
    expect(() => {
      node.run(() => undefined)
    }).toThrow(/has a handler already/)
  })

  it('task.spec has the type that the application declares', async () => {
    interface Job {
      readonly url: string
    }
    const fetchIt: TaskHandler<Job> = ({ spec }) => ({ message: spec.url })
    await using node = await joined('typed')
    node.run<Job>(async (task, options) => await fetchIt(task, options))
    expect(await messageOf(node, { spec: { url: 'https://example.org' } })).toBe('https://example.org')
    expectTypeOf<Parameters<TaskHandler>[0]['spec']>().toBeUnknown()
  })

  it('spawn starts a program in the requested working directory', requires('tmpfs'), async () => {
    const directory = mkdtempSync(join(tmpdir(), 'lw-'))
    onTestFinished(() => {
      rmSync(directory, { recursive: true, force: true })
    })
    await using manager = await openManager({ directory: join(directory, 'manager'), listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    node.run(async (task) => {
      const [root, chosen] = [await task.spawn('pwd'), await task.spawn('pwd', [], { cwd: '/usr/lib/..' })]
      for (const cwd of [join(directory, 'missing'), process.execPath])
        await expect(task.spawn('pwd', [], { cwd })).rejects.toMatchObject({ code: 'TASK_INVALID' })
      return { message: root.stdout + chosen.stdout }
    })
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
    expect((await manager.tasks.ended(id)).message).toBe(`/\n${realpathSync('/usr')}\n`)
  })
})
