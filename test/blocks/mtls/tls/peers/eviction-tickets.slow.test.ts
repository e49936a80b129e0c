import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import {
  type ConnectionOptions,
  connect,
  createServer,
  type SecureVersion,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls'
import {
  clientContextOptions,
  createConnectionRegistry,
  peerOf,
  serverContextOptions,
} from 'leastwise/identity/node/parts'
import { type EvictionBook, evictionBook, formatCertificateChain, notEvicted, viewOf } from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { crossSigned } from '../../../../packages/identity/support/cross-signed.ts'
import { type TestCluster, type TestNode, testCluster } from '../../../../support/test-authority.ts'
import { identityOf } from '../../support/tls-support.ts'

const DAY_MS = 86_400_000
const now = Math.floor(Date.now() / 1000) * 1000
/** A host sets fixed ticket keys so that several processes behind one address can resume each other's sessions. */
const TICKET_KEYS = Buffer.alloc(48, 7)
const VERSIONS: readonly SecureVersion[] = ['TLSv1.2', 'TLSv1.3']
let cluster: TestCluster
let manager: TestNode
let worker: TestNode
beforeAll(async () => {
  cluster = await testCluster({ now })
  ;[manager, worker] = [await cluster.issue({ role: 'manager' }), await cluster.issue()]
})

/** Returns server options that enable session tickets with fixed keys, which we advise against. */
const withTickets = (): TlsOptions => ({
  ...serverContextOptions(identityOf(manager)),
  secureOptions: 0,
  ticketKeys: TICKET_KEYS,
  sessionIdContext: 'one service',
})

async function serve(options: TlsOptions) {
  const server = createServer(options)
  const sockets: TLSSocket[] = []
  server.on('secureConnection', (socket) => {
    socket.on('error', () => undefined)
    socket.write('hello')
    sockets.push(socket)
  })
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { server, port: (server.address() as AddressInfo).port }
}

/** Connects. Returns both ends of the connection, and the first session that the server issues. */
async function meet({ server, port }: Awaited<ReturnType<typeof serve>>, options: ConnectionOptions) {
  const accepted = once(server, 'secureConnection') as Promise<[TLSSocket]>
  const client = connect({ host: '127.0.0.1', port, ...options })
  client.on('error', () => undefined)
  client.on('data', () => undefined)
  // The session arrives before or after the first data, depending on the version of Node.
  const session = new Promise<Buffer>((resolve) => {
    client.once('session', resolve)
  })
  onTestFinished(() => {
    client.destroy()
  })
  const [[seen]] = await Promise.all([accepted, once(client, 'data')])
  return { client, seen, session }
}

/**
 * Does a full handshake and returns its session. The session arrives during the handshake in TLS 1.2, and after the
 * handshake in TLS 1.3.
 */
async function meetForSession(server: Awaited<ReturnType<typeof serve>>, options: ConnectionOptions) {
  const { client, seen, session } = await meet(server, options)
  return { seen, session: options.maxVersion === 'TLSv1.3' ? await session : client.getSession()! }
}

const trust = () => ({ roots: [cluster.root], clusterId: cluster.clusterId, now: Date.now() })

const evicted = (): EvictionBook =>
  evictionBook
    .decide(evictionBook.initial, {
      type: 'add',
      evictions: [{ kind: 'node', nodeId: worker.nodeId, reason: 'key-compromise', at: now, until: now + 90 * DAY_MS }],
    })
    .reduce(evictionBook.evolve, evictionBook.initial)

describe.each(VERSIONS)('a session ticket of %s with fixed keys', (maxVersion) => {
  it('resumes at another server, which still identifies the node and refuses it once it is evicted', async () => {
    const [first, second] = [await serve(withTickets()), await serve(withTickets())]
    const options = { ...clientContextOptions(identityOf(worker)), secureOptions: 0, maxVersion }
    const { session } = await meetForSession(first, options)
    // TLS alone accepts the resumed session. Only the checks of this package refuse the node.
    const resumed = await meet(second, { ...options, session })
    expect(resumed.client.isSessionReused()).toBe(true)
    expect(resumed.seen.isSessionReused()).toBe(true)
    expect(resumed.seen.authorized).toBe(true)

    let book = evictionBook.initial
    const registry = createConnectionRegistry({
      authorize: notEvicted({ readView: () => viewOf(book), now: () => now, whenStale: 'refuse' }),
    })
    const peer = peerOf(resumed.seen, trust())
    expect(peer).toMatchObject({ nodeId: worker.nodeId, serial: worker.certificate.serial })
    registry.bind(resumed.seen, peer!)

    book = evicted()
    expect(registry.recheck().map(({ nodeId }) => nodeId)).toEqual([worker.nodeId])
    const again = await meet(second, { ...options, session })
    expect(again.client.isSessionReused()).toBe(true)
    expect(() => {
      registry.bind(again.seen, peerOf(again.seen, trust())!)
    }).toThrowCode('PEER_EVICTED')
    expect(again.seen.destroyed).toBe(true)
  })

  it('is accepted by TLS, but refused by peerOf, if its root is not trusted any more', async () => {
    const server = await serve(withTickets())
    const options = { ...clientContextOptions(identityOf(worker)), secureOptions: 0, maxVersion }
    const { session } = await meetForSession(server, options)
    const other = await testCluster({ clusterId: cluster.clusterId, commonName: 'swarm-ca-2' })
    const resumed = await meet(server, { ...options, session })
    expect(resumed.seen.isSessionReused()).toBe(true)
    expect(() => peerOf(resumed.seen, { ...trust(), roots: [other.root] })).toThrowCode('PEER_UNTRUSTED')
  })

  it('stores no chain, so a node below an intermediate is refused when it resumes', async () => {
    const next = await testCluster({ clusterId: cluster.clusterId, commonName: 'swarm-ca-3', now })
    const cross = await crossSigned(next, cluster)
    const leaf = await next.issue()
    const chained = {
      ...identityOf(leaf),
      certificateChain: formatCertificateChain([leaf.certificate, cross]),
      trustBundle: cluster.root.pem,
    }
    const server = await serve(withTickets())
    const options = { ...clientContextOptions(chained), secureOptions: 0, maxVersion }
    const full = await meetForSession(server, options)
    expect(peerOf(full.seen, { ...trust(), knownIssuers: () => [cross] })?.nodeId).toBe(leaf.nodeId)
    const resumed = await meet(server, { ...options, session: full.session })
    expect(resumed.seen.isSessionReused()).toBe(true)
    expect(() => peerOf(resumed.seen, trust())).toThrowCode('PEER_UNTRUSTED')
  })

  it('does not resume at a server that uses serverContextOptions unchanged', async () => {
    const server = await serve({ ...serverContextOptions(identityOf(manager)), ticketKeys: TICKET_KEYS })
    const options = { ...clientContextOptions(identityOf(worker)), secureOptions: 0, maxVersion }
    // With TLS 1.3, the server issues session ids but stores no sessions. With TLS 1.2, it issues nothing to resume.
    const { session } = await meetForSession(server, options)
    const again = await meet(server, { ...options, session })
    expect(again.client.isSessionReused()).toBe(false)
  })
})
