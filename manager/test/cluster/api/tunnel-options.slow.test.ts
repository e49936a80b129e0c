import { appendFileSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { type NodeEvent, type NodeOptions, openManager, openNode } from 'leastwise'
import { systemRandom } from 'leastwise/identity/node'
import { connectManager, createIdentityFile } from 'leastwise/operator'
import { joinCluster } from 'leastwise/swarm/node'
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { serverIdentity } from '../../../../test/blocks/mtls/support/server-identity.ts'
import { listenForTest, setProxyVariables, startForwardProxy } from '../../../../test/support/forward-proxy.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { hurriedClock } from '../../support/hurried-clock.ts'
import { Sandbox } from '../support/cluster-processes.ts'
import { operate } from '../support/operator-command.ts'

const { root, key, cert } = await serverIdentity()
const PASS = { 'x-pass': 'open sesame' }
const notFound: RequestListener = (_, response) => response.writeHead(404).end()

beforeEach(() => {
  setProxyVariables()
})

/** A manager below `/shop`, behind an HTTPS proxy that wants a header and removes the prefix. */
async function startDeployment() {
  const directory = tempDir()
  const at = (name: string): string => join(directory, name)
  const server = createServer(notFound)
  const inner = await listenForTest(server)
  const proxy = createHttpsServer({ key, cert }).on(
    'upgrade',
    ({ url = '', headers }: IncomingMessage, near: Socket) => {
      if (headers['x-pass'] !== PASS['x-pass']) return void near.end('HTTP/1.1 403 Forbidden\r\n\r\n')
      const far = connect(Number(inner.split(':')[1]), '127.0.0.1').on('error', () => near.destroy())
      const lines = Object.entries(headers).map((pair) => pair.join(': '))
      far.write([`GET ${url.replace('/shop', '')} HTTP/1.1`, ...lines, '', ''].join('\r\n'))
      near
        .on('error', () => far.destroy())
        .pipe(far)
        .pipe(near)
    },
  )
  const origin = `https://${await listenForTest(proxy)}/shop`
  const url = `${origin}/leastwise`
  const manager = await openManager({ directory: at('manager'), url, origin })
  onTestFinished(manager.close)
  manager.http.attach(server)
  const { token } = await manager.tokens.create({ role: 'worker', uses: 9 })
  const open = async (name: string, options: Partial<NodeOptions>) =>
    await openNode({ directory: at(name), managers: [url], token, ...options })
  return { at, server, inner, url, manager, token, open }
}

describe('the option tunnel', () => {
  it('lets a node and an operator pass a proxy with a private CA, a required header and a removed prefix', async () => {
    const { at, url, manager, open } = await startDeployment()
    await expect(open('a', { tunnel: { headers: PASS } })).rejects.toThrow(/does not trust.*tunnel\.ca/)
    await expect(open('a', { tunnel: { ca: root.pem } })).rejects.toThrow(/HTTP 403.*tunnel\.headers/)
    const tunnel = { ca: Buffer.from(`\ufeff${root.pem}`), headers: { 'X-Pass': 'open sesame\n' } }
    await using node = await open('a', { tunnel })
    expect(manager.nodes.list({ role: 'worker' })).toMatchObject([{ id: node.id, state: 'ready' }])

    const csr = await createIdentityFile(at('identity'))
    appendFileSync(at('identity'), (await manager.operators.issue({ name: 'alice', csr })).pem)
    const { host, requests } = await startForwardProxy()
    setProxyVariables({ HTTPS_PROXY: `http://${host}` })
    await using client = await connectManager({ address: url, identity: at('identity'), tunnel })
    expect(await client.nodes.list({ role: 'worker' })).toHaveLength(1)
    expect(requests.map(({ headers }) => headers['x-pass'])).toEqual([undefined, undefined])
  })

  it('with rejectUnauthorized: false, still refuses a manager of another cluster', async () => {
    const [own, other] = await Promise.all([startDeployment(), startDeployment()])
    const tunnel = { rejectUnauthorized: false, headers: PASS }
    await expect(own.open('a', { tunnel, managers: [other.url] })).rejects.toMatchObject({ code: 'CA_DIGEST_MISMATCH' })
    await using node = await own.open('a', { tunnel })
    expect(node.clusterId).toBe(own.manager.clusterId)
  })

  it('sends no headers to an address that only a manager has named', async () => {
    const directory = tempDir()
    const seen: unknown[] = []
    const collector = createServer((request, response) => {
      seen.push(request.headers['x-pass'])
      notFound(request, response)
    })
    const url = `http://${await listenForTest(collector)}/leastwise`
    await using manager = await openManager({ directory: join(directory, 'manager'), url })
    const server = createServer(notFound)
    manager.http.attach(server)
    const managers = [`http://${await listenForTest(server)}/leastwise`]
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using _node = await openNode({ directory: join(directory, 'a'), managers, token, tunnel: { headers: PASS } })
    await manager.close()
    await until('a request to the named address', () => seen.length > 0)
    expect(seen).not.toContain(PASS['x-pass'])
  })

  it.each([
    [{ ca: '/etc/ssl/ca.pem' }, 'not its path'],
    [{ ca: [7] }, 'tunnel.ca must be a string or bytes, but is a number'],
    [{ headers: { 'x-pass': undefined } }, 'strings by names'],
    [{ headers: { 'x pass': 'a' } }, 'a name that HTTP does not allow'],
    [{ headers: { 'x-pass': 'a\r\nhost: b' } }, 'in the value of x-pass'],
    [{ headers: { Upgrade: 'h2c' } }, 'cannot set Upgrade'],
    [{ rejectUnauthorized: 'false' }, 'true or false'],
    [{ cert: '' }, 'has no option "cert"'],
  ])('refuses %j', async (tunnel, words) => {
    const options = { directory: tempDir(), managers: ['https://127.0.0.1:9/a'], tunnel: tunnel as never }
    await expect(openNode(options)).rejects.toThrow(words)
  })

  it('has flags for a worker and for the commands of an operator', async () => {
    const { at, url, manager, token } = await startDeployment()
    writeFileSync(at('ca.pem'), root.pem)
    writeFileSync(at('headers'), '\ufeffx-other: 1\r\n\r\nX-Pass:  open sesame\r\n', { mode: 0o600 })
    await using sandbox = new Sandbox()
    const flags = ['--tunnel-ca', at('ca.pem'), '--tunnel-header', `@${at('headers')}`]
    await sandbox.start(['worker', '--data', at('a'), '--join', url, '--token', token, ...flags]).wait('session')

    const csr = await createIdentityFile(at('identity'))
    appendFileSync(at('identity'), (await manager.operators.issue({ name: 'alice', csr })).pem)
    const list = async (...more: string[]) =>
      await operate([...more, 'node', 'ls', '--manager', url, '--identity', at('identity')])
    expect((await list(...flags)).stdout).toContain('worker')
    expect((await list('--tunnel-insecure', '--tunnel-header', 'x-pass: open sesame')).stdout).toContain('worker')
    const { code, stderr } = await list('--tunnel-header', 'hunter2')
    expect([code, stderr.includes('has no colon'), stderr.includes('hunter2')]).toEqual([2, true, false])
  })
})

describe('http.attach', () => {
  it('accepts nodes on a public address only on a server with allowPublicAddress', async () => {
    const { manager, open } = await startDeployment()
    const serve = async (options: { allowPublicAddress?: boolean }): Promise<string[]> => {
      const server = createServer(notFound)
      server.on('connection', (socket) => Object.defineProperty(socket, 'localAddress', { value: '203.0.114.7' }))
      manager.http.attach(server, options)
      return [`http://${await listenForTest(server)}/leastwise`]
    }
    const [allowing, refusing] = [await serve({ allowPublicAddress: true }), await serve({})]
    await expect(open('a', { managers: refusing })).rejects.toThrow('allowPublicAddress: true')
    await using node = await open('a', { managers: allowing })
    expect(node.clusterId).toBe(manager.clusterId)
  })
})

describe('a join at a URL that has no manager', () => {
  const answering = async (status: number): Promise<string> =>
    `http://${await listenForTest(createServer((_, response) => response.writeHead(status).end()))}/leastwise`
  const ports = { clock: hurriedClock(5), random: systemRandom, signal: new AbortController().signal }

  it('tries the next address, at the join and at a later start', async () => {
    const { inner, open } = await startDeployment()
    const managers = [await answering(404), await answering(403), `http://${inner}/leastwise`]
    await (await open('a', { managers })).close()
    const events: NodeEvent[] = []
    await using _node = await open('a', { managers, onEvent: (event) => void events.push(event) })
    await until('a session', () => events.some(({ event }) => event === 'session'))
  })

  it.each([200, 400, 404])('waits while a starting server answers HTTP %i', async (status) => {
    const { manager, token } = await startDeployment()
    const server = createServer((_, response) => response.writeHead(status).end())
    const addresses = [`http://${await listenForTest(server)}/leastwise`, await answering(403)] as const
    const codes: string[] = []
    const onFailed = ({ code }: { readonly code: string }): void => {
      if (codes.push(code) === 6) manager.http.attach(server)
    }
    const joined = await joinCluster({ ...ports, addresses, token, onFailed, waitForManagerMs: 60_000 })
    expect([joined.clusterId, new Set(codes)]).toEqual([manager.clusterId, new Set(['UPGRADE_REFUSED'])])
  })

  it('reports the 404 when the wait is over, and does not wait after a 403', async () => {
    const { token } = await startDeployment()
    const joinAt = async (status: number, waitForManagerMs: number) =>
      await joinCluster({ ...ports, addresses: [await answering(status)], token, waitForManagerMs })
    await expect(joinAt(404, 30)).rejects.toThrow('HTTP 404')
    await expect(joinAt(403, 3_600_000)).rejects.toThrow('HTTP 403')
  })
})
