import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, get } from 'node:https'
import { type AddressInfo, createServer as createSocketServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { type Manager, type ManagerEvent, type Node, type NodeEvent, openManager, openNode } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { createSecretClient } from '../../packages/agent/src/processes/shared-secrets.ts'
import { workerSocketPath } from '../../packages/contract/src/system/socket-paths.ts'
import { Sandbox } from '../cluster/support/cluster-processes.ts'

const ORIGIN = 'https://app.example'
const PATIENT = { timeout: 60_000, interval: 20 }

async function startManager(events: ManagerEvent[] = []): Promise<Manager> {
  const onEvent = (event: ManagerEvent): number => events.push(event)
  return await openManager({ directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0', networkKeys: true, onEvent })
}

async function nodeOptions(manager: Manager) {
  const { token } = await manager.tokens.create({ role: 'worker' })
  return { directory: join(tempDir(), 'node'), managers: [manager.address], token }
}

/** Starts an HTTPS server of the node, and returns a function that calls it as another node. */
async function serve(node: Node): Promise<(caller: Node) => Promise<string>> {
  const server = createServer(node.tls.serverOptions(), (_request, response) => response.end('served'))
  node.tls.serve(server, { admit: (peer) => peer !== null })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close().closeAllConnections()
  })
  const { port } = server.address() as AddressInfo
  return async (caller) => {
    const agent = caller.tls.agent({ role: 'worker' }, { keepAlive: false })
    const [response] = (await once(get(`https://127.0.0.1:${port}/`, { agent }), 'response')) as [IncomingMessage]
    return await text(response)
  }
}

describe('a node with the multiProcess option', () => {
  it("a named handler runs in the node's main process, and runs in another process of the node after the main process closes", async () => {
    await using manager = await startManager()
    const options = { ...(await nodeOptions(manager)), multiProcess: true }
    await using holder = await openNode(options)
    await using follower = await openNode(options)
    holder.run('bill', () => ({ message: 'holder' }))
    follower.run('bill', () => ({ message: 'follower' }))
    const run = async (): Promise<string> => {
      const { id } = await manager.tasks.create({ handler: 'bill' }, { readyWithinMs: PATIENT.timeout })
      return (await manager.tasks.ended(id)).message
    }
    expect(await run()).toBe('holder')
    await holder.close()
    expect(await run()).toBe('follower')
  })

  it('a second process receives new root certificates, evictions and secret updates, and keeps serving after becoming the main process', async () => {
    await using manager = await startManager()
    const options = { ...(await nodeOptions(manager)), multiProcess: true }
    const events: NodeEvent[] = []
    await using holder = await openNode(options)
    await using follower = await openNode({ ...options, origin: ORIGIN, onEvent: (event) => events.push(event) })
    await using peer = await openNode(await nodeOptions(manager))
    const stolen = await nodeOptions(manager)
    await using removed = await openNode(stolen)
    const call = await serve(follower)
    expect([follower.id, await call(removed)]).toEqual([holder.id, 'served'])
    expect((await follower.networkKeys().next()).value).toEqual((await holder.networkKeys().next()).value)

    const proven = new Request(ORIGIN, { headers: await holder.http.headers({ method: 'GET', url: ORIGIN }) })
    expect(await follower.http.peerOf(proven)).toMatchObject({ nodeId: holder.id })

    // A removed node ends its own calls. So the caller reaches no manager, and does not hear of it.
    await removed.close()
    rmSync(join(stolen.directory, 'managers.json'), { force: true })
    await using unaware = await openNode({ directory: stolen.directory, managers: ['127.0.0.1:9'] })
    expect(await call(unaware)).toBe('served')
    await manager.nodes.evict(removed.id)
    await vi.waitFor(async () => {
      await call(unaware).catch(() => undefined)
      expect(events).toContainEqual(expect.objectContaining({ event: 'peer-refused', nodeId: removed.id }))
    }, PATIENT)

    await manager.secrets.create({ name: 'smtp', value: 'one' })
    await expect(follower.secrets.get('smtp')).rejects.toMatchObject({ code: 'SECRET_NOT_GRANTED' })
    await manager.secrets.grant('smtp', { nodeId: holder.id })
    const values = follower.secrets.watch('smtp')
    expect([String(await holder.secrets.get('smtp')), String((await values.next()).value)]).toEqual(['one', 'one'])

    await manager.root.rotate()
    await manager.root.rotated()
    expect(await call(peer)).toBe('served')
    expect(events.map(({ event }) => event)).toContain('renewed')

    follower.run(() => undefined)
    const next = values.next()
    await holder.close()
    const task = await manager.tasks.create({ nodeId: follower.id, spec: {} })
    expect(await manager.tasks.ended(task.id)).toMatchObject({ state: 'complete' })
    await manager.secrets.update('smtp', 'two')
    expect([String((await next).value), await call(peer)]).toEqual(['two', 'served'])
    expect(events.flatMap((event) => (event.event === 'process-role' ? [event.role] : []))).toEqual([
      'follower',
      'holder',
    ])
  })

  it('an eviction closes the node in every process, and no process joins again', async () => {
    await using manager = await startManager()
    const { token } = await manager.tokens.create({ role: 'worker', uses: 5 })
    const options = { ...(await nodeOptions(manager)), token, multiProcess: true }
    const nodes = await Promise.all([openNode(options), openNode(options), openNode(options)])
    await expect(nodes[1].leave()).rejects.toMatchObject({ code: 'USAGE' })
    expect(manager.nodes.list({ role: 'worker' })).toHaveLength(1)
    await manager.nodes.evict(nodes[0].id)
    expect(await Promise.all(nodes.map(async ({ closed }) => await closed))).toEqual(['evicted', 'evicted', 'evicted'])
    await expect(nodes[2].secrets.get('smtp')).rejects.toMatchObject({ code: 'NODE_EVICTED' })
    expect(manager.nodes.list({ role: 'worker' })).toEqual([])
  })

  it('a second openNode fails with ALREADY_RUNNING unless both processes set multiProcess', async () => {
    await using manager = await startManager()
    const options = await nodeOptions(manager)
    for (const multiProcess of [true, false]) {
      const node = await openNode({ ...options, multiProcess })
      const second = openNode({ ...options, multiProcess: !multiProcess })
      await expect(second).rejects.toMatchObject({ code: 'ALREADY_RUNNING' })
      await node.close()
    }
  })

  it("openNode fails after waitForDirectoryMs if the node's main process does not answer", async () => {
    const directory = tempDir()
    const silent = createSocketServer((socket) => socket.resume())
    await once(silent.listen(workerSocketPath(directory)), 'listening')
    onTestFinished(() => {
      silent.close()
    })
    const opening = openNode({ directory, managers: ['127.0.0.1:9'], multiProcess: true, waitForDirectoryMs: 1 })
    await expect(opening).rejects.toThrowCode('ALREADY_RUNNING')
    await expect(opening).rejects.toThrow('does not answer')
  })

  it('secrets.get in a second process times out and cancels its request if the main process does not answer', async () => {
    const sleep = vi.fn((_ms: number) => Promise.resolve())
    const { connect, secrets } = createSecretClient(new AbortController().signal, { now: Date.now, sleep })
    const sent: string[] = []
    connect(({ type }) => sent.push(type))
    await expect(secrets.get('smtp')).rejects.toThrowCode('MANAGER_UNREACHABLE')
    expect([sent, sleep.mock.calls[0]?.[0]]).toEqual([['get', 'cancel'], 35_000])
  })

  it('openNode refuses multiProcess if another user can write to the data directory, or if the node runs in a testbed', async () => {
    const options = { directory: join(tempDir(), 'node'), managers: ['127.0.0.1:9'], multiProcess: true }
    mkdirSync(options.directory)
    writeFileSync(join(options.directory, 'notes'), '')
    chmodSync(options.directory, 0o770)
    await expect(openNode(options)).rejects.toMatchObject({ code: 'DATA_DIRECTORY_OPEN' })
    await using testbed = createTestbed()
    await expect(testbed.openNode(options)).rejects.toThrow('multiProcess')
  })

  it("processes forked by node:cluster share one node, and another process takes over when the node's main process is killed", async () => {
    const events: ManagerEvent[] = []
    await using manager = await startManager(events)
    const options = { ...(await nodeOptions(manager)), multiProcess: true }
    await using sandbox = new Sandbox()
    const program = sandbox.path('program.mjs')
    const entry = new URL('../../../dist/cluster/index.js', import.meta.url).href
    writeFileSync(
      program,
      `import cluster from 'node:cluster'
      if (cluster.isPrimary) {
        for (let count = 0; count < 3; count += 1) cluster.fork()
        process.stdin.resume().on('end', () => cluster.disconnect())
      } else {
        const { openNode } = await import(${JSON.stringify(entry)})
        const onEvent = ({ role, event }) => event === 'process-role' && console.log(role, process.pid)
        const node = await openNode({ ...JSON.parse(process.env.OPTIONS), onEvent })
        node.run(() => console.log('ran', process.pid))
        process.on('disconnect', () => node.close())
        console.log('open', process.pid)
      }`,
    )
    const env = { ...process.env, OPTIONS: JSON.stringify(options) }
    const primary = spawn(process.execPath, [program], { env, stdio: ['pipe', 'pipe', 'inherit'] })
    const exited = once(primary, 'exit')
    const lines: string[] = []
    createInterface(primary.stdout).on('line', (line) => lines.push(line))
    const pidsOf = async (word: string, count: number): Promise<readonly number[]> =>
      await vi.waitFor(() => {
        const found = lines.filter((line) => line.startsWith(word)).map((line) => Number(line.split(' ')[1]))
        expect(found).toHaveLength(count)
        return found
      }, PATIENT)
    try {
      await pidsOf('open', 3)
      for (const pid of await pidsOf('holder', 1)) process.kill(pid, 'SIGKILL')
      const [, successor] = await pidsOf('holder', 2)
      const workers = manager.nodes.list({ role: 'worker' })
      await manager.tasks.create({ nodeId: workers[0]?.id ?? '', spec: {} })
      expect([workers.length, await pidsOf('ran', 1)]).toEqual([1, [successor]])
      expect(events.map(({ event }) => event)).not.toContain('identity-duplicated')
    } finally {
      primary.stdin.end()
      await exited
    }
  })
})

describe('options that make startup wait', () => {
  it('with waitForDirectoryMs, a new manager opens after the old manager has closed', async () => {
    const options = { directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' }
    const old = await openManager(options)
    const waiting = openManager({ ...options, waitForDirectoryMs: 60_000 })
    await expect(openManager(options)).rejects.toMatchObject({ code: 'ALREADY_RUNNING' })
    await old.close()
    await using manager = await waiting
    expect(manager.id).toBe(old.id)
  })

  it('with waitForManagerMs, a node keeps trying to join until the manager starts', async () => {
    await using testbed = createTestbed()
    const old = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:4242' })
    const { token } = await old.tokens.create({ role: 'worker' })
    await old.close()
    const events: NodeEvent[] = []
    const options = { managers: [old.address], token }
    const impatient = testbed.openNode({ ...options, directory: 'impatient' }).catch((error: unknown) => error)
    const onEvent = (event: NodeEvent): number => events.push(event)
    const waiting = testbed.openNode({ ...options, directory: 'node', waitForManagerMs: 3_600_000, onEvent })
    await vi.waitFor(async () => {
      await testbed.advance(2000)
      expect(events.filter(({ event }) => event === 'join-failed').length).toBeGreaterThan(12)
    }, PATIENT)
    expect(await impatient).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
    const manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:4242' })
    await testbed.advance(2000)
    expect((await waiting).clusterId).toBe(manager.clusterId)
  })
})
