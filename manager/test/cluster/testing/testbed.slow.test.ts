import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { createUnlockKey, type Node, openManager, openNode } from 'leastwise'
import { createTestbed, type Testbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'

const HOUR_MS = 60 * 60 * 1000
const DAY_MS = 24 * HOUR_MS
const LISTEN = '127.0.0.1:0'

const queue = {
  initial: [] as readonly string[],
  decide: (jobs: readonly string[], name: string) => {
    if (jobs.includes(name)) throw Object.assign(new Error('queued already'), { code: 'JOB_QUEUED' })
    return [{ name, at: new Date(5) }]
  },
  evolve: (jobs: readonly string[], { name }: { readonly name: string }): readonly string[] => [...jobs, name],
}

/** A host's program. It does not know whether its managers and nodes are real. */
async function program(open: Pick<Testbed, 'openManager' | 'openNode'>, directory: string): Promise<unknown> {
  const found = (more: { readonly unlockKey?: string } = {}) =>
    open.openManager({ directory: join(directory, 'manager'), listen: LISTEN, state: { queue }, ...more })
  const codeOf = async (refused: Promise<unknown>): Promise<unknown> =>
    await refused.then(
      () => null,
      (error: unknown) => (error as { readonly code?: unknown }).code,
    )
  const seen: unknown[] = []
  let manager = await found()
  seen.push(await codeOf(found()), await manager.commit('queue', 'nightly'))
  seen.push(await codeOf(manager.commit('queue', 'nightly')))
  await manager.secrets.create({ name: 'db-password', value: 'correct horse' })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'batch' })
  const options = { directory: join(directory, 'node'), managers: [manager.address] as const }
  seen.push(await codeOf(open.openNode(options)))
  let node = await open.openNode({ ...options, token })
  seen.push(await codeOf(open.openNode({ ...options, directory: join(directory, 'other'), token })))
  const { id } = node
  await node.close()
  node = await open.openNode(options)
  seen.push(node.id === id, manager.nodes.list().find((one) => one.id === id)?.zone)
  node.run(async (task, { signal }) => {
    const child = await task.spawn('sh', ['-c', 'wc -c <"$LEASTWISE_SECRETS_DIR/password"; exit 3'], { signal })
    return { exitCode: child.code, message: child.stdout.trim() }
  })
  const secrets = { password: 'db-password' }
  const task = await manager.tasks.create({ nodeId: id, spec: { any: 'JSON' }, secrets })
  const { state, exitCode, message } = await manager.tasks.ended(task.id)
  const output: string[] = []
  for await (const { stream, text: printed } of manager.tasks.output(task.id)) output.push(`${stream}: ${printed}`)
  seen.push(state, exitCode, message, output)

  const unlockKey = createUnlockKey()
  await manager.autolock.on({ unlockKey })
  await manager.close()
  seen.push(await codeOf(manager.tokens.create({ role: 'worker' })))
  seen.push(await codeOf(found()), await codeOf(found({ unlockKey: createUnlockKey() })))
  manager = await found({ unlockKey })
  seen.push(
    manager.state('queue'),
    manager.secrets.list().map(({ name }) => name),
  )
  await manager.autolock.off()
  await manager.close()
  seen.push(await codeOf(found({ unlockKey })))
  manager = await found()
  await node.close()
  const again = await open.openNode({ ...options, managers: [manager.address] })
  await manager.nodes.evict(id)
  seen.push(await again.closed, await codeOf(open.openNode({ ...options, managers: [manager.address] })))
  await manager.close()
  return seen
}

describe('a testbed', () => {
  it('an application gets the same results from a testbed as from real managers and nodes', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'lw-'))
    try {
      const seen = [
        ...['ALREADY_RUNNING', ['nightly'], 'JOB_QUEUED', 'TOKEN_NEEDED', 'JOIN_TOKEN_REJECTED'],
        ...[true, 'batch', 'failed', 3, '13', ['stdout: 13\n']],
        ...[
          'MANAGER_NOT_RUNNING',
          'KEYS_LOCKED',
          'KEYS_WRONG',
          ['nightly'],
          ['db-password'],
          'NOT_LOCKED',
          'evicted',
          'TOKEN_NEEDED',
        ],
      ]
      expect(await program({ openManager, openNode }, directory)).toEqual(seen)
      expect(await program(createTestbed(), directory)).toEqual(seen)
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  })

  it('a join token expires after one hour of simulated time', async () => {
    const { openManager, openNode, advance, now } = createTestbed()
    await using manager = await openManager({ directory: 'manager', listen: LISTEN })
    const { token, expiresAt } = await manager.tokens.create({ role: 'worker', uses: 2 })
    const join = (directory: string): Promise<Node> => openNode({ directory, managers: [manager.address], token })
    await advance(HOUR_MS / 2)
    await using node = await join('early')
    expect(node.clusterId).toBe(manager.clusterId)
    await advance(HOUR_MS / 2)
    expect(now()).toBeGreaterThanOrEqual(expiresAt ?? Infinity)
    await expect(join('late')).rejects.toMatchObject({ code: 'JOIN_TOKEN_REJECTED' })
  })

  it('a sleep ends exactly at the requested simulated time', async () => {
    const { advance, now, sleep } = createTestbed()
    const stop = new AbortController()
    const turns: number[] = []
    const startedAt = now()
    const nightly = async (): Promise<never> => {
      for (;;) {
        await sleep(DAY_MS, { signal: stop.signal })
        turns.push(Math.round((now() - startedAt) / HOUR_MS))
      }
    }
    const program = nightly()
    await advance(DAY_MS / 2)
    expect(turns).toEqual([])
    await advance(3 * DAY_MS)
    expect(turns).toEqual([24, 48, 72])
    stop.abort(new Error('enough'))
    await expect(program).rejects.toThrow('enough')
  })

  it('event timestamps use the simulated clock', async () => {
    const { openManager, openNode, advance, now } = createTestbed()
    await using manager = await openManager({ directory: 'manager', listen: LISTEN })
    await advance(30 * DAY_MS)
    const joinedAt = now()
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using node = await openNode({ directory: 'node', managers: [manager.address], token })
    const { value: first } = await node.events().next()
    expect((first?.at ?? 0) - joinedAt).toBeGreaterThanOrEqual(0)
    expect((first?.at ?? 0) - joinedAt).toBeLessThan(DAY_MS)
  })

  it('certificates are renewed and nodes keep working during a simulated year', async () => {
    const { openManager, openNode, advance, now } = createTestbed()
    await using manager = await openManager({ directory: 'manager', listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker', uses: 2 })
    const join = (directory: string): Promise<Node> => openNode({ directory, managers: [manager.address], token })
    const nodes = await Promise.all([join('a'), join('b')])
    const serials = manager.nodes.list().map(({ serial }) => serial)
    await advance(365 * DAY_MS)
    for (const { serial, notAfter } of manager.nodes.list()) {
      expect(serials).not.toContain(serial)
      expect(notAfter).toBeGreaterThan(now())
    }
    for (const node of nodes) {
      node.run(() => ({ message: 'done' }))
      const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
      expect((await manager.tasks.ended(id)).message).toBe('done')
      await node.close()
    }
  })

  it('services on testbed nodes can identify each other by zone', async () => {
    const { openManager, openNode } = createTestbed()
    await using manager = await openManager({ directory: 'manager', listen: LISTEN })
    const join = async (zone: string): Promise<Node> => {
      const { token } = await manager.tokens.create({ role: 'worker', zone })
      return await openNode({ directory: zone, managers: [manager.address], token })
    }
    await using api = await join('api')
    await using web = await join('web')
    await using cron = await join('cron')
    const server = createServer(api.tls.serverOptions(), (request, response) => {
      response.end(api.tls.peerOf(request)?.zone)
    })
    api.tls.serve(server, { admit: (peer) => peer?.zone === 'web' })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const ask = async (node: Node): Promise<string> =>
      await new Promise((resolve, reject) => {
        const { port } = server.address() as AddressInfo
        get({ port, agent: node.tls.agent({ zone: 'api' }) }, (response) => {
          resolve(text(response))
        }).on('error', reject)
      })
    expect(await ask(web)).toBe('web')
    await expect(ask(cron)).rejects.toMatchObject({ code: 'PEER_HUNG_UP' })
    server.close()
  })

  it('refuses a port that is in use, an unknown option, and a negative duration for advance', async () => {
    const { openManager, openNode, advance } = createTestbed()
    const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:4242' })
    const second = { directory: 'second', listen: '127.0.0.1:4242' }
    await expect(openManager(second)).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
    await expect(openManager({ ...second, dir: 'x' } as never)).rejects.toThrow(/no option "dir"/)
    await expect(openNode({ ...second, dir: 'x' } as never)).rejects.toThrow(/no option/)
    await expect(advance(-1)).rejects.toThrow(RangeError)
    await manager.close()
    await (await openManager(second)).close()
  })

  it('testbed.openManager accepts the options of a real manager, except the options for joining another manager', async () => {
    await using bed = createTestbed()
    const stop = new AbortController()
    const manager = await bed.openManager({
      ...{ directory: 'manager', listen: LISTEN, advertise: 'manager.test:4242', operatorListen: LISTEN },
      ...{ maxConnections: 5, maxConnectionsPerAddress: 5, trustDomain: 'example.org', issueFrom: 'intermediate' },
      signal: stop.signal,
    })
    expect(manager.address).toBe('manager.test:4242')
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
    expect(node.clusterId).toBe(manager.clusterId)
    const second = { directory: 'second', listen: LISTEN }
    await expect(bed.openManager({ ...second, managers: [manager.address], token })).rejects.toThrow(
      /managers and token/,
    )
    stop.abort(new Error('enough'))
    await expect(manager.tokens.create({ role: 'worker' })).rejects.toMatchObject({ code: 'MANAGER_NOT_RUNNING' })
    const again = { directory: 'manager', listen: LISTEN, trustDomain: 'example.com' }
    await manager.close()
    await expect(bed.openManager(again)).rejects.toMatchObject({ code: 'TRUST_DOMAIN_DIFFERS' })
    await expect(bed.openManager({ ...second, signal: stop.signal })).rejects.toThrow('enough')
  })

  it('testbed.disconnect keeps a node offline until the test reconnects the node', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
    node.run(() => ({ message: 'done' }))
    const restore = bed.disconnect(node)
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
    const lost = manager.tasks.ended(id, { lostAfterMs: HOUR_MS }).catch((error: unknown) => error)
    await bed.advance(HOUR_MS - 60_000)
    expect(await Promise.race([lost, Promise.resolve('waits')])).toBe('waits')
    await bed.advance(120_000)
    expect(await Promise.race([lost, Promise.resolve('waits')])).toMatchObject({ code: 'NODE_LOST' })
    restore()
    await bed.advance(60_000)
    expect(manager.tasks.list()).toMatchObject([{ state: 'complete', message: 'done' }])
    expect(() => bed.disconnect({ id: 'unknown' })).toThrow(TypeError)
  })

  it('a node keeps its session during a simulated day', async () => {
    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const events: string[] = []
    const onEvent = ({ event }: { readonly event: string }): void => {
      events.push(event)
    }
    await bed.openNode({ directory: 'node', managers: [manager.address], token, onEvent })
    await bed.advance(1000)
    events.length = 0
    await bed.advance(DAY_MS)
    expect(events.filter((event) => event !== 'evictions')).toEqual([])
  })

  it('a testbed is isolated from other testbeds, and leaves no files behind', async () => {
    const [here, elsewhere] = [createTestbed(), createTestbed()]
    await using manager = await here.openManager({ directory: 'manager-data', listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const options = { directory: 'node', managers: [manager.address] as const, token }
    const failed = new AbortController()
    const onEvent = ({ event }: { readonly event: string }): void => {
      if (event === 'join-failed') failed.abort(new DOMException('one attempt is enough', 'TimeoutError'))
    }
    const joining = elsewhere.openNode({ ...options, onEvent, signal: failed.signal })
    await expect(joining).rejects.toMatchObject({ code: 'MANAGER_UNREACHABLE' })
    const node = await here.openNode(options)
    node.run(async (task) => ({ message: (await task.spawn('sh', ['-c', 'ls "$LEASTWISE_SECRETS_DIR"'])).stdout }))
    await manager.secrets.create({ name: 's', value: 'v' })
    const task = await manager.tasks.create({ nodeId: node.id, spec: {}, secrets: { file: 's' } })
    expect((await manager.tasks.ended(task.id)).message).toBe('file\n')
    const parent = existsSync('/dev/shm') ? '/dev/shm' : tmpdir()
    expect(readdirSync(parent).filter((name) => name.includes(node.id))).toEqual([])
    await node.close()
    expect(readdirSync(parent).filter((name) => name.includes(node.id))).toEqual([])
    expect(existsSync('manager-data') || existsSync('node')).toBe(false)
  })

  it('an unclosed testbed keeps the process alive only while the application waits for a task', () => {
    const program = `
      import { createTestbed } from 'leastwise/testing'
      const { openManager, openNode, advance } = createTestbed()
      const options = { directory: 'manager', listen: '127.0.0.1:4242' }
      const first = await openManager(options)
      const { token } = await first.tokens.create({ role: 'worker' })
      const node = await openNode({ directory: 'node', managers: [first.address], token })
      await first.close()
      const manager = await openManager(options)
      node.run(() => ({ message: 'done' }))
      const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
      console.log((await manager.tasks.ended(id)).message)
      await node.close()
      const lost = await manager.tasks.create({ nodeId: node.id, spec: {} })
      const refusal = manager.tasks.ended(lost.id, { lostAfterMs: 3_600_000 }).catch(({ code }) => code)
      await advance(3_599_000)
      console.log(await refusal)
      await openNode({ directory: 'node', managers: [manager.address] })`
    const { stdout, stderr, signal } = spawnSync(process.execPath, ['--input-type=module', '--eval', program], {
      ...{ cwd: import.meta.dirname, encoding: 'utf8', timeout: 60_000 },
    })
    expect({ stdout, stderr, signal }).toEqual({ stdout: 'done\nNODE_LOST\n', stderr: '', signal: null })
  })

  it('closing a testbed closes all its managers and nodes, including those that are still starting', async () => {
    const bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
    const lost = bed.openNode({ directory: 'lost', managers: ['127.0.0.1:1'], token })
    const late = bed.openManager({ directory: 'late', listen: LISTEN })
    await Promise.all([
      bed.close(),
      expect(lost).rejects.toThrow('the testbed was closed'),
      expect(node.closed).resolves.toBe('closed'),
    ])
    for (const closed of [manager, await late])
      await expect(closed.tokens.create({ role: 'worker' })).rejects.toMatchObject({ code: 'MANAGER_NOT_RUNNING' })
    await expect(bed.openManager({ directory: 'manager', listen: LISTEN })).rejects.toThrow('the testbed was closed')
    await bed.close()
  })
})
