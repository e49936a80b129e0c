import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { createUnlockKey, type Manager, type ManagerEvent, openManager, openNode, type TaskHandler } from 'leastwise'
import { callManager } from 'leastwise/operator'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { filesBelow } from '../../../../test/support/files-below.ts'
import { requires } from '../../../../test/support/probes.ts'

let directory: string
beforeAll(() => {
  // The path must be short, because it holds sockets.
  directory = mkdtempSync(join(tmpdir(), 'lw-'))
})
afterAll(() => {
  rmSync(directory, { recursive: true, force: true })
})

const found = (name: string, more: object = {}) =>
  openManager({ directory: join(directory, name), listen: '127.0.0.1:0', ...more })

describe("application state in the manager's state log", () => {
  const queue = {
    initial: [] as readonly string[],
    decide: (jobs: readonly string[], { name }: { readonly name: string }) => {
      if (jobs.includes(name)) throw Object.assign(new Error('queued already'), { code: 'JOB_QUEUED' })
      return [{ name, payload: new Uint8Array([0, 255]), at: new Date(5) }]
    },
    evolve: (jobs: readonly string[], { name }: { readonly name: string }): readonly string[] => [...jobs, name],
  }
  const open = (state: object) => found('own-state', { state }) as unknown as Promise<Manager<{ queue: typeof queue }>>

  it('application state is not lost if the manager is started once without the state machine (decider) for that state', async () => {
    const first = await open({ queue })
    expect(await first.commit('queue', { name: 'a' })).toEqual(['a'])
    await Promise.all([first.commit('queue', { name: 'b' }), first.commit('queue', { name: 'c' })])
    await expect(first.commit('queue', { name: 'b' })).rejects.toMatchObject({ code: 'JOB_QUEUED' })
    // Locking makes a snapshot, which holds the state instead of its events.
    const unlockKey = createUnlockKey()
    await first.autolock.on({ unlockKey })
    await first.commit('queue', { name: 'd' })
    await first.autolock.off()
    await first.close()
    const without = await open({})
    expect(() => without.state('queue')).toThrow(/without a state "queue"/)
    await without.autolock.on({ unlockKey })
    await without.autolock.off()
    await without.close()
    const last = await open({ queue })
    expect(last.state('queue')).toEqual(['a', 'b', 'c', 'd'])
    await last.close()
  })

  it('each application state starts from the initial value of its own state machine (decider)', async () => {
    const counter = (initial: number) => ({
      initial,
      decide: (_total: number, amount: number) => [amount],
      evolve: (total: number, amount: number) => total + amount,
    })
    const state = { queue, ten: counter(10), zero: counter(0) }
    const manager = await openManager({ directory: join(directory, 'several'), listen: '127.0.0.1:0', state })
    expect([manager.state('queue'), manager.state('ten'), manager.state('zero')]).toEqual([[], 10, 0])
    expect(await manager.commit('zero', 1)).toBe(1)
    expect(await manager.commit('ten', 1)).toBe(11)
    await manager.close()
  })
})

describe('an embedded manager', () => {
  it('a running manager answers operator requests, and no second manager can open the same data directory', async () => {
    await using manager = await found('operated')
    await expect(found('operated')).rejects.toMatchObject({ code: 'ALREADY_RUNNING' })
    await manager.secrets.create({ name: 'db', value: 'kingfisher', labels: { team: 'shop' } })
    expect(await callManager(join(directory, 'operated'), { path: 'secret/ls' })).toEqual(manager.secrets.list())
    expect(manager.tokens.list()).toEqual([])
    const { expiresAt, maxUses } = await manager.tokens.create({ role: 'worker' })
    expect(maxUses).toBe(1)
    expect((expiresAt ?? 0) - Date.now()).toBeLessThanOrEqual(60 * 60 * 1000)
    await expect(manager.tokens.create({ role: 'worker', use: 3 } as never)).rejects.toThrow(/no option "use"/)
    await expect(found('other', { dir: 'x' })).rejects.toThrow(/no option "dir"/)
  })

  it('a manager emits events until it is closed', async () => {
    const heard: ManagerEvent[] = []
    const manager = await found('telling', { onEvent: (event: ManagerEvent) => heard.push(event) })
    const service = createServer(manager.tls.serverOptions())
    manager.tls.serve(service, { admit: () => false })
    service.listen(0, '127.0.0.1')
    await once(service, 'listening')
    const stranger = connect({ port: (service.address() as AddressInfo).port, rejectUnauthorized: false })
    stranger.on('error', () => undefined)
    stranger.resume()
    await once(stranger, 'close')
    service.close()
    const read: ManagerEvent[] = []
    for await (const event of manager.events()) {
      read.push(event)
      if (event.event === 'peer-refused') void manager.close()
    }
    expect(read).toContainEqual(expect.objectContaining({ event: 'peer-refused', code: 'PEER_NOT_ADMITTED' }))
    expect(heard).toEqual(read)
  })

  it('closing a manager a second time does not affect a new manager in the same directory', async () => {
    const first = await found('twice')
    await first.close()
    await using second = await found('twice')
    await first.close()
    expect(await callManager(join(directory, 'twice'), { path: 'status' })).toMatchObject({ nodeId: second.id })
  })

  it('a locked manager opens only with the most recent unlock key', async () => {
    const [former, unlockKey] = [createUnlockKey(), createUnlockKey()]
    const manager = await found('locked')
    await manager.autolock.on({ unlockKey: former })
    await manager.autolock.on({ unlockKey })
    await manager.close()
    await expect(found('locked')).rejects.toMatchObject({ code: 'KEYS_LOCKED' })
    await expect(found('locked', { unlockKey: former })).rejects.toMatchObject({ code: 'KEYS_WRONG' })
    const again = await found('locked', { unlockKey })
    await again.autolock.off()
    await again.close()
    await expect(found('locked', { unlockKey })).rejects.toMatchObject({ code: 'NOT_LOCKED' })
  })
})

describe('an embedded node', requires('tmpfs'), () => {
  let manager: Awaited<ReturnType<typeof found>>
  beforeAll(async () => {
    manager = await found('manager')
    await manager.secrets.create({ name: 'db-password', value: 'correct horse' })
  })
  afterAll(async () => {
    await manager.close()
  })
  const joined = async (name: string, more: object = {}) => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return await openNode({ directory: join(directory, name), managers: [manager.address], token, ...more })
  }

  it("a program that a task handler starts gets the task's secrets as files, not as environment variables", async () => {
    await using node = await joined('worker')
    const script = 'wc -c <"$LEASTWISE_SECRETS_DIR/password"; env | grep -c horse'
    node.run(async (task) => {
      const { code, stdout } = await task.spawn('/bin/sh', ['-c', script])
      return { exitCode: code, message: `${JSON.stringify(task.spec)} ${stdout}` }
    })
    const secrets = { password: 'db-password' }
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: { greeting: 'hello' }, secrets })
    const ended = await manager.tasks.ended(id)
    expect(ended).toMatchObject({ state: 'failed', exitCode: 1, message: '{"greeting":"hello"} 13\n0\n' })
    const command = await manager.tasks.create({ nodeId: node.id, command: ['/bin/sh', '-c', 'exit 7'] })
    expect(await manager.tasks.ended(command.id)).toMatchObject({ state: 'failed', exitCode: 7 })
    for (const root of readdirSync('/dev/shm').filter((name) => name.endsWith(node.id)))
      expect(readdirSync(join('/dev/shm', root))).toEqual([])
  })

  it('a node keeps working when task handlers throw, return nothing, print too much or never return', async () => {
    const node = await joined('odd')
    const handlers: Readonly<Record<string, TaskHandler>> = {
      throws: () => {
        throw new Error('x'.repeat(100_000))
      },
      silent: () => undefined,
      dies: async (task) => {
        const { code, signal } = await task.spawn('/bin/sh', ['-c', 'kill -9 $$'])
        return { message: `${String(code)} ${String(signal)}` }
      },
      loud: async (task) => {
        const { stdout } = await task.spawn('/bin/sh', ['-c', 'head -c 3000000 /dev/zero | tr "\\0" x'])
        return { message: String(stdout.length) }
      },
      endless: async () => await new Promise(() => undefined),
    }
    node.run((task, options) => handlers[task.spec as string]?.(task, options))
    const run = async (spec: string) => await manager.tasks.create({ nodeId: node.id, spec, stopGraceMs: 50 })
    const end = async (spec: string) => await manager.tasks.ended((await run(spec)).id)
    expect(await end('throws')).toMatchObject({
      state: 'failed',
      exitCode: 1,
      message: expect.stringMatching(/x{400}/) as string,
    })
    expect(await end('silent')).toMatchObject({ state: 'complete', exitCode: 0 })
    expect(await end('dies')).toMatchObject({ state: 'complete', message: 'null SIGKILL' })
    expect(await end('loud')).toMatchObject({ state: 'complete', message: String(1024 * 1024) })
    await expect(run('x'.repeat(65_536))).rejects.toMatchObject({ code: 'TASK_INVALID' })
    const { id } = await run('endless')
    await expect(manager.tasks.ended(id, { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
      name: 'TimeoutError',
    })
    await node.close()
    expect(await node.closed).toBe('closed')
  })

  it('a node restarts without a token and keeps its identity, unless the node was evicted', async () => {
    const node = await joined('kept')
    await expect(joined('kept')).rejects.toMatchObject({ code: 'ALREADY_RUNNING' })
    await node.close()
    const options = { directory: join(directory, 'kept'), managers: [manager.address] as const }
    const again = await openNode(options)
    expect(again.id).toBe(node.id)
    await manager.nodes.evict(node.id)
    expect(await again.closed).toBe('evicted')
    await expect(openNode(options)).rejects.toMatchObject({ code: 'TOKEN_NEEDED' })
  })

  it('openNode fails with MANAGER_UNREACHABLE if no manager answers before the timeout', async () => {
    const signal = AbortSignal.timeout(300)
    const refused = joined('lost', { managers: ['127.0.0.1:1'], signal })
    await expect(refused).rejects.toMatchObject({ code: 'MANAGER_UNREACHABLE' })
    expect(existsSync(join(directory, 'lost', 'node.key'))).toBe(false)
  })

  it('no file of the manager or the node contains a secret value', () => {
    const files = filesBelow(directory)
    expect(files.length).toBeGreaterThan(10)
    for (const { name, bytes } of files) expect(bytes.includes('correct horse'), name).toBe(false)
  })
})
