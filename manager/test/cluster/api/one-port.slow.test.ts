import { once } from 'node:events'
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { type ManagerEvent, type NodeEvent, openManager, openNode } from 'leastwise'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import { callManager, connectManager, createIdentityFile } from 'leastwise/operator'
import { joinCluster, openManagerLink } from 'leastwise/swarm/node'
import { createTestbed } from 'leastwise/testing'
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { listenForTest, setProxyVariables } from '../../../../test/support/forward-proxy.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { pickConnectionLimits } from '../../../packages/manager/src/server/connection-limits.ts'
import { readIdentityFile } from '../../../packages/operator/src/identity-file.ts'
import { readMetadata } from '../../../packages/swarm/src/node/client/read-metadata.ts'
import { openTunnel } from '../../../packages/swarm/src/node/tunnel/open-tunnel.ts'
import { probeAgent } from '../../support/swarm-probe.ts'
import { operate } from '../support/operator-command.ts'

const { signal } = new AbortController()

beforeEach(() => {
  setProxyVariables()
})

async function startApplication(options: object = {}) {
  const directory = tempDir()
  const at = (name: string): string => join(directory, name)
  const server = createServer((_, response) => response.writeHead(404).end())
  const url = `http://${await listenForTest(server)}/leastwise`
  const events: ManagerEvent[] = []
  const open = async () => {
    const onEvent = (event: ManagerEvent) => void events.push(event)
    const opened = await openManager({ directory: at('manager'), url: `${url}/`, onEvent, ...options })
    onTestFinished(opened.close)
    opened.http.attach(server)
    return opened
  }
  const manager = await open()
  const { token } = await manager.tokens.create({ role: 'worker' })
  const joinAt = async (address: string) =>
    await joinCluster({ addresses: [address], token, clock: systemClock, random: systemRandom, signal })
  return { at, server, url, manager, token, events, open, joinAt }
}

describe('a manager behind an HTTP URL', () => {
  it('a node that connects by URL gets tasks and secrets, even after a root rotation and a manager restart', async () => {
    const { at, server, url, manager, token, open } = await startApplication()
    manager.http.attach(server)
    expect([manager.address, manager.http.url]).toEqual([url, url])
    const events: NodeEvent[] = []
    const onEvent = (event: NodeEvent) => void events.push(event)
    await using node = await openNode({ directory: at('node'), managers: [url], token, onEvent })
    node.run(async (task) => await Promise.resolve({ message: String(task.secret('large').length) }))
    await manager.secrets.create({ name: 'large', value: new Uint8Array(400_000) })
    await manager.root.rotate()
    await manager.root.rotated()
    expect(events.map(({ event }) => event)).toContain('renewed')

    await manager.close()
    expect(() => {
      manager.http.attach(server)
    }).toThrowCode('MANAGER_NOT_RUNNING')
    const again = await open()
    const task = await again.tasks.create({ nodeId: node.id, spec: {}, secrets: { large: 'large' } })
    expect(await again.tasks.ended(task.id)).toMatchObject({ message: '400000' })
    await again.nodes.evict(node.id)
    expect(await node.closed).toBe('evicted')
  })

  it('a node refuses to join at the URL of another cluster', async () => {
    const [own, other] = await Promise.all([startApplication(), startApplication()])
    await expect(own.joinAt(other.url)).rejects.toMatchObject({ code: 'CA_DIGEST_MISMATCH' })
    await expect(own.joinAt(`${own.url}/other`)).rejects.toMatchObject({ code: 'UPGRADE_REFUSED' })
    expect(await own.joinAt(own.url)).toMatchObject({ clusterId: own.manager.clusterId })
  })

  it("a node receives the manager's URL if the node connects by URL, and the TCP address if the node connects directly", async () => {
    const trustPublic = join(tempDir(), 'public')
    mkdirSync(trustPublic)
    writeFileSync(join(trustPublic, 'root.json'), '{}')
    const { url, manager, joinAt } = await startApplication({ listen: '127.0.0.1:0', trustPublic })
    const credentials = await joinAt(url)
    expect(manager.address).toMatch(/^127\.0\.0\.1:\d+$/)
    using link = openManagerLink(url, { kind: 'identity', credentials })
    expect(await readMetadata(link, { name: 'root.json', maxBytes: 9, signal })).toHaveLength(2)
    const { token } = await manager.tokens.create({ role: 'worker' })
    const direct = await joinCluster({
      addresses: [manager.address],
      token,
      clock: systemClock,
      random: systemRandom,
      signal,
    })
    for (const [address, held] of [
      [url, credentials],
      [manager.address, direct],
    ] as const) {
      const agent = probeAgent({ credentials: held, managers: [address.replace('127.0.0.1', 'localhost')] })
      expect((await agent.next('managers')).managers).toMatchObject([{ address }])
    }
  })

  it('an operator can connect by URL from the API and from the CLI, until the operator is removed', async () => {
    const { at, url, manager, events } = await startApplication()
    const csr = await createIdentityFile(at('identity'))
    appendFileSync(at('identity'), (await manager.operators.issue({ name: 'alice', csr })).pem)
    await using client = await connectManager({ address: url, identity: at('identity') })
    await client.secrets.create({ name: 'db', value: new Uint8Array(400_000) })
    for await (const { event } of client.events()) if (event === 'operator-call') break
    const target = { address: new URL(url) as never, identity: readIdentityFile(at('identity'), Date.now()) }
    expect(await callManager(target, { path: 'status' })).toMatchObject({ address: url })
    const listAt = async (address: string) =>
      await operate(['secret', 'ls', '--manager', address, '--identity', at('identity')])
    expect((await listAt(url)).stdout).toContain('db')
    expect((await listAt(`${url}/other`)).stderr).toMatch(/UPGRADE_REFUSED.*HTTP 404/)
    const { stderr } = await listAt(url.replace('//', '//alice:hunter2@'))
    expect([stderr.includes('ADDRESS_INVALID'), stderr.includes('hunter2')]).toEqual([true, false])

    await manager.operators.remove('alice')
    await expect(client.secrets.list()).rejects.toHaveProperty('code')
    expect(events).toContainEqual(expect.objectContaining({ event: 'operator-refused', from: '127.0.0.1' }))
  })

  it('the connection limit per address applies to unauthenticated clients, and not to nodes', async () => {
    const { at, url, token, events, manager } = await startApplication({ maxConnectionsPerAddress: 3 })
    const told: string[] = []
    const onEvent = ({ event }: NodeEvent) => void told.push(event)
    await using node = await openNode({ directory: at('node'), managers: [url], token, onEvent })
    const strangers = Array.from({ length: 12 }, () => openTunnel(url, 'nodes').resume())
    await until('strangers are closed', () => strangers.filter(({ readableEnded }) => readableEnded).length >= 9)
    const refused = { event: 'connection-refused', from: '127.0.0.1', code: 'CONNECTIONS_TOO_MANY' }
    expect(events).toContainEqual(expect.objectContaining(refused))
    expect(told.filter((event) => event.startsWith('session'))).toEqual(['session'])
    expect(manager.nodes.list({ role: 'worker' })).toMatchObject([{ id: node.id, state: 'ready' }])

    const talker = openTunnel(url, 'nodes').resume()
    talker.write('this is not TLS')
    await once(talker, 'end')
    for (const stranger of [...strangers, talker]) stranger.destroy()
  })

  it('the default limit is 2,048 unauthenticated connections per address', () => {
    const url = 'https://app.example/leastwise'
    expect([pickConnectionLimits({}), pickConnectionLimits({ url })]).toEqual([{}, { maxConnectionsPerAddress: 2048 }])
    expect(pickConnectionLimits({ url, maxConnectionsPerAddress: 9 })).toEqual({ maxConnectionsPerAddress: 9 })
  })

  it('openManager and openNode reject invalid addresses, and http.attach rejects an invalid server argument', async () => {
    const { at, server, url, manager } = await startApplication()
    const directory = at('second')
    await expect(openManager({ directory })).rejects.toThrow(/listen is undefined.*or give url/)
    await expect(openManager({ directory, url, advertise: '127.0.0.1:1' })).rejects.toThrow('advertise needs listen')
    for (const wrong of [{ url: '127.0.0.1:1' }, { url: `${url}?a` }, { listen: url }, { url, operatorListen: url }])
      await expect(openManager({ directory, ...wrong })).rejects.toMatchObject({ code: 'ADDRESS_INVALID' })
    await expect(openNode({ directory, managers: [url.replace('http', 'ws')] })).rejects.toThrow('https:// for wss://')
    expect(() => {
      manager.http.attach((() => undefined) as never)
    }).toThrow('give a server')
    await using second = await openManager({ directory, url })
    expect(() => {
      second.http.attach(server)
    }).toThrowCode('ADDRESS_IN_USE')
  })

  it("a testbed node reaches the manager's URL without a real network", async () => {
    await using bed = createTestbed()
    const url = 'https://app.example/leastwise'
    const manager = await bed.openManager({ directory: 'manager', url })
    manager.http.attach(createServer())
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
    expect([manager.address, node.clusterId]).toEqual([url, manager.clusterId])
    const plain = await bed.openManager({ directory: 'plain', listen: '127.0.0.1:0' })
    expect(() => {
      plain.http.attach(createServer())
    }).toThrow('the manager has no url')
  })
})
