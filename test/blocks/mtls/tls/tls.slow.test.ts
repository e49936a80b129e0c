import { once } from 'node:events'
import { connect as connectHttp2, createSecureServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import { inspect } from 'node:util'
import {
  anonymousContextOptions,
  clientContextOptions,
  hotTls,
  openSigner,
  peerOf,
  serverContextOptions,
  systemVerifier,
} from 'leastwise/identity/node/parts'
import {
  type Certificate,
  type ClusterId,
  formatCertificateChain,
  type MembershipCommand,
  membership,
  parseTrustBundle,
} from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { member } from '../../../../blocks/membership/src/membership/member-authorizer.ts'
import { secureContextOptions } from '../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { crossSigned } from '../../../packages/identity/support/cross-signed.ts'
import { type TestCluster, type TestNode, testCluster, testClusterId } from '../../../support/test-authority.ts'
import { thrownBy } from '../../../support/thrown-by.ts'
import { dial, echo, identityOf, listen, type TestServer } from '../support/tls-support.ts'

let ours: TestCluster
let foreign: TestCluster
let manager: TestNode
let worker: TestNode
let stranger: TestNode
beforeAll(async () => {
  ours = await testCluster({ clusterId: testClusterId(1) })
  foreign = await testCluster({ clusterId: testClusterId(2), commonName: 'swarm-ca-2' })
  ;[manager, worker, stranger] = [
    await ours.issue({ role: 'manager' }),
    await ours.issue(),
    await foreign.issue({ role: 'manager' }),
  ]
})

const trustOf = (
  cluster: TestCluster,
  now: number = Date.now(),
): { readonly roots: readonly Certificate[]; readonly clusterId: ClusterId; readonly now: number } => ({
  roots: [cluster.root],
  clusterId: cluster.clusterId,
  now,
})

/** A node of another cluster that tries to connect to ours. */
const asStranger = (trustBundle: string): ConnectionOptions =>
  clientContextOptions({ ...identityOf(stranger), trustBundle }, 'swarm-manager', { clusterId: ours.clusterId })

async function meet(
  server: TestServer,
  options: ConnectionOptions,
): Promise<{ readonly client: TLSSocket; readonly seen: TLSSocket }> {
  const seen = server.nextSocket()
  const client = await dial(server.port, options)
  return { client, seen: await seen }
}

describe('the identity of a TLS peer', () => {
  it('both sides identify a node of the cluster', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { client, seen } = await meet(server, clientContextOptions(identityOf(worker)))
    expect(peerOf(seen, trustOf(ours))).toMatchObject({
      nodeId: worker.nodeId,
      role: 'worker',
      clusterId: ours.clusterId,
      serial: worker.certificate.serial,
    })
    expect(peerOf(client, trustOf(ours))).toMatchObject({ nodeId: manager.nodeId, role: 'manager' })
    expect(client.alpnProtocol).toBe('h2')
    expect(client.getProtocol()).toBe('TLSv1.3')
    expect(await echo(client, 'hello')).toBe('hello')
  })

  it('is null if the peer presents no certificate', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { client, seen } = await meet(server, anonymousContextOptions(manager.trustBundle))
    expect(peerOf(seen, trustOf(ours))).toBeNull()
    expect(peerOf(client, trustOf(ours))?.nodeId).toBe(manager.nodeId)
  })

  it('a node of another cluster is refused, both by its root and by its cluster id', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { seen } = await meet(server, asStranger(manager.trustBundle))
    expect(() => peerOf(seen, trustOf(ours))).toThrowCode('PEER_UNTRUSTED')

    // Another cluster under the same root, as an operator might set it up.
    const trusting = { ...trustOf(ours), clusterId: foreign.clusterId }
    const own = await meet(server, clientContextOptions(identityOf(worker)))
    expect(() => peerOf(own.seen, trusting)).toThrowCode('PEER_WRONG_CLUSTER')
  })

  it('a peer is refused if TLS has not verified it, even if the given roots trust it', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { seen } = await meet(server, asStranger(manager.trustBundle))
    expect(seen.authorized).toBe(false)
    expect(() => peerOf(seen, trustOf(foreign))).toThrowCode('PEER_UNTRUSTED')
  })

  it('a peer is refused if the given roots do not trust it, even if TLS has verified it', async () => {
    const server = await listen(
      serverContextOptions({ ...identityOf(manager), trustBundle: manager.trustBundle + stranger.trustBundle }),
    )
    const { seen } = await meet(server, asStranger(manager.trustBundle))
    expect(seen.authorized).toBe(true)
    expect(() => peerOf(seen, trustOf(ours))).toThrowCode('PEER_UNTRUSTED')
  })

  it('a certificate is refused if it has expired or is not valid yet', async () => {
    const past = await ours.issue({ now: ours.now - 3_600_000, lifetimeMs: 1_800_000, backdateMs: 0 })
    const future = await ours.issue({ now: ours.now + 3_600_000, backdateMs: 0 })
    const server = await listen(serverContextOptions(identityOf(manager)))
    const expired = await meet(server, clientContextOptions(identityOf(past)))
    expect(() => peerOf(expired.seen, trustOf(ours))).toThrowCode('PEER_EXPIRED')
    const early = await meet(server, clientContextOptions(identityOf(future)))
    expect(() => peerOf(early.seen, trustOf(ours))).toThrowCode('PEER_NOT_YET_VALID')
  })

  it('a CA certificate is not accepted as a node, not even the root with its key', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { seen } = await meet(
      server,
      clientContextOptions({ privateKey: ours.rootKey, certificateChain: ours.root.pem, trustBundle: ours.root.pem }),
    )
    expect(() => peerOf(seen, trustOf(ours))).toThrowCode('PEER_PROFILE_INVALID')
  })

  it('a chain is accepted if it also contains the root or an unrelated certificate', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const withRoot = {
      ...identityOf(worker),
      certificateChain: formatCertificateChain([worker.certificate, ours.root]),
    }
    const { seen } = await meet(server, clientContextOptions(withRoot))
    expect(peerOf(seen, trustOf(ours))?.nodeId).toBe(worker.nodeId)
    const padded = {
      ...identityOf(worker),
      certificateChain: formatCertificateChain([worker.certificate, foreign.root]),
    }
    const other = await meet(server, clientContextOptions(padded))
    expect(peerOf(other.seen, trustOf(ours))?.nodeId).toBe(worker.nodeId)
  })

  it('a peer that trusts only the old root accepts a chain through a cross-signed new root', async () => {
    const next = await testCluster({ clusterId: ours.clusterId, commonName: 'swarm-ca-3' })
    const cross = await crossSigned(next, ours)
    const leaf = await next.issue()
    const server = await listen(serverContextOptions(identityOf(manager)))
    const chained = {
      ...identityOf(leaf),
      certificateChain: formatCertificateChain([leaf.certificate, cross]),
      trustBundle: ours.root.pem,
    }
    const { seen } = await meet(server, clientContextOptions(chained))
    const trust = { ...trustOf(ours), knownIssuers: () => [cross] }
    expect(peerOf(seen, trust)?.nodeId).toBe(leaf.nodeId)
    const cut = await meet(server, clientContextOptions({ ...chained, certificateChain: leaf.certificateChain }))
    expect(() => peerOf(cut.seen, trust)).toThrowCode('PEER_UNTRUSTED')
  })

  it('the peer of a closed connection cannot be read', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { seen } = await meet(server, clientContextOptions(identityOf(worker)))
    seen.destroy()
    await once(seen, 'close')
    expect(() => peerOf(seen, trustOf(ours))).toThrowCode('PEER_DISCONNECTED')
  })

  it('a removed node passes verification, but the membership refuses it', async () => {
    const { nodeId } = worker
    const commands: readonly MembershipCommand[] = [
      { type: 'admit', nodeId, role: 'worker', csr: worker.csr.pem, publicKeyHash: 'key', now: ours.now },
      {
        type: 'record-certificate',
        nodeId,
        csr: worker.csr.pem,
        certificate: worker.certificateChain,
        serial: worker.certificate.serial,
        notAfter: worker.certificate.notAfter,
      },
      { type: 'evict', nodeId, reason: '', now: ours.now },
    ]
    const states = commands.map((_, at) =>
      commands
        .slice(0, at + 1)
        .reduce((state, each) => membership.decide(state, each).reduce(membership.evolve, state), membership.initial),
    )
    let state = states[1]!
    const authorize = member(() => state)
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { seen } = await meet(server, clientContextOptions(identityOf(worker)))
    const peer = peerOf(seen, trustOf(ours))!
    expect(() => {
      authorize(peer)
    }).not.toThrow()
    state = states[2]!
    expect(() => {
      authorize(peer)
    }).toThrowCode('PEER_EVICTED')
  })
})

describe('the cached identity of a socket', () => {
  it('is verified once, and again only if the trust changes or the certificate expires', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const { seen } = await meet(server, clientContextOptions(identityOf(worker)))
    let checks = 0
    const verifier: typeof systemVerifier = {
      verify: (...args) => {
        checks += 1
        return systemVerifier.verify(...args)
      },
    }
    const trust = { ...trustOf(ours), verifier }
    const first = peerOf(seen, trust)
    expect(peerOf(seen, { ...trust, now: trust.now + 1 })).toEqual(first)
    expect(checks).toBe(1)
    expect(peerOf(seen, { ...trust, roots: [...trust.roots] })).toEqual(first)
    expect(checks).toBe(2)
    expect(() => peerOf(seen, { ...trust, now: worker.certificate.notAfter + 1 })).toThrowCode('PEER_EXPIRED')
    expect(() => peerOf(seen, { ...trust, roots: [foreign.root] })).toThrowCode('PEER_UNTRUSTED')
    expect(() => peerOf(seen, { ...trust, clusterId: foreign.clusterId })).toThrowCode('PEER_WRONG_CLUSTER')
    expect(peerOf(seen, trust)).toEqual(first)
  })
})

describe('a client', () => {
  it('refuses a server of another cluster, and a worker that poses as a manager', async () => {
    const other = await listen(serverContextOptions(identityOf(stranger)))
    await expect(dial(other.port, clientContextOptions(identityOf(worker)))).rejects.toThrowCode(
      'SELF_SIGNED_CERT_IN_CHAIN',
    )
    await expect(dial(other.port, anonymousContextOptions(worker.trustBundle))).rejects.toThrowCode(
      'SELF_SIGNED_CERT_IN_CHAIN',
    )
    const second = await ours.issue()
    const impostor = await listen(serverContextOptions(identityOf(second)))
    for (const name of ['swarm-manager', 'swarm-ca'] as const) {
      await expect(dial(impostor.port, clientContextOptions(identityOf(worker), name))).rejects.toThrowCode(
        'ERR_TLS_CERT_ALTNAME_INVALID',
      )
    }
  })

  it('reaches a manager under both of its names', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    for (const name of ['swarm-manager', 'swarm-ca'] as const) {
      expect((await dial(server.port, clientContextOptions(identityOf(worker), name))).authorized).toBe(true)
    }
  })
})

describe('protocols', () => {
  it('TLS 1.2 is accepted only with authenticated encryption, and TLS 1.1 is refused', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const options = clientContextOptions(identityOf(worker))
    const { client } = await meet(server, { ...options, maxVersion: 'TLSv1.2' })
    expect(client.getProtocol()).toBe('TLSv1.2')
    expect(client.getCipher().name).toMatch(/GCM|CHACHA20/)

    const old = { ...options, minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1', ciphers: 'ALL:@SECLEVEL=0' } as const
    const failure = server.nextFailure()
    await expect(dial(server.port, old)).rejects.toThrow()
    expect(await failure).toMatch(/UNSUPPORTED_PROTOCOL|VERSION/)

    const cbc = { ...options, maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA' } as const
    const refused = server.nextFailure()
    await expect(dial(server.port, cbc)).rejects.toThrow()
    expect(await refused).toMatch(/NO_SHARED_CIPHER/)
  })

  it('no session is resumed, so every connection presents its chain', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const sessions: Buffer[] = []
      const options = { ...clientContextOptions(identityOf(worker)), maxVersion }
      const first = await meet(server, options)
      first.client.on('session', (session) => sessions.push(session))
      await echo(first.client, 'x')
      const session = sessions[0] ?? first.client.getSession()
      const again = await meet(server, session === undefined ? options : { ...options, session })
      expect(again.client.isSessionReused()).toBe(false)
      expect(peerOf(again.seen, trustOf(ours))?.nodeId).toBe(worker.nodeId)
    }
  })
})

describe('an identity that changes while connections are open', () => {
  it('is presented to new connections, while open connections keep the old identity', async () => {
    const hot = hotTls(identityOf(manager))
    const server = await listen(hot.serverOptions())
    const stop = hot.serve(server.server)
    const trust = trustOf(ours)
    const old = await dial(server.port, clientContextOptions(identityOf(worker)))
    const renewed = await ours.issue({ role: 'manager', nodeId: manager.nodeId })
    hot.update(identityOf(renewed))
    const young = await dial(server.port, clientContextOptions(identityOf(worker)))
    expect(peerOf(young, trust)?.serial).toBe(renewed.certificate.serial)
    expect(peerOf(old, trust)?.serial).toBe(manager.certificate.serial)
    expect(await echo(old, 'still here')).toBe('still here')
    expect(hot.identity.certificateChain).toBe(renewed.certificateChain)

    stop()
    hot.update(identityOf(manager))
    const left = await dial(server.port, clientContextOptions(identityOf(worker)))
    expect(peerOf(left, trust)?.serial).toBe(renewed.certificate.serial)
  })

  it('gives new client connections the new identity', async () => {
    const server = await listen(serverContextOptions(identityOf(manager)))
    const hot = hotTls(identityOf(worker))
    const first = await meet(server, hot.clientOptions())
    const renewed = await ours.issue({ nodeId: worker.nodeId })
    hot.update(identityOf(renewed))
    const second = await meet(server, hot.clientOptions())
    expect(peerOf(first.seen, trustOf(ours))?.serial).toBe(worker.certificate.serial)
    expect(peerOf(second.seen, trustOf(ours))?.serial).toBe(renewed.certificate.serial)
  })

  it('also updates the trust bundle, so that nodes of a new root are accepted', async () => {
    const hot = hotTls(identityOf(manager))
    const server = await listen(hot.serverOptions())
    hot.serve(server.server)
    const both = manager.trustBundle + stranger.trustBundle
    hot.update({ ...identityOf(manager), trustBundle: both })
    const { roots } = parseTrustBundle(both)
    const { seen } = await meet(server, asStranger(both))
    expect(peerOf(seen, { roots, clusterId: foreign.clusterId, now: Date.now() })?.nodeId).toBe(stranger.nodeId)
  })

  it('a server that was made before an update shows the new identity once it is served', async () => {
    const hot = hotTls(identityOf(manager))
    const server = await listen(hot.serverOptions())
    const renewed = await ours.issue({ role: 'manager', nodeId: manager.nodeId })
    hot.update(identityOf(renewed))
    hot.serve(server.server)
    const client = await dial(server.port, clientContextOptions(identityOf(worker)))
    expect(peerOf(client, trustOf(ours))?.serial).toBe(renewed.certificate.serial)
  })

  it('no handshake fails while identities change', async () => {
    const hot = hotTls(identityOf(manager))
    const server = await listen(hot.serverOptions())
    hot.serve(server.server)
    const options = clientContextOptions(identityOf(worker))
    const identities = await Promise.all(
      [1, 2, 3].map(async () => identityOf(await ours.issue({ role: 'manager', nodeId: manager.nodeId }))),
    )
    const clients = identities.flatMap((identity) => {
      const dialled = [1, 2, 3, 4].map(async () => await dial(server.port, options))
      hot.update(identity)
      return dialled
    })
    for (const client of await Promise.all(clients)) expect(client.authorized).toBe(true)
  })

  it('is refused if its key or chain is invalid, and the current identity stays', () => {
    const hot = hotTls(identityOf(manager))
    const bad = [
      { ...identityOf(manager), privateKey: worker.privateKey },
      { ...identityOf(manager), certificateChain: 'nothing' },
    ]
    for (const each of bad)
      expect(() => {
        hot.update(each)
      }).toThrowCode('TLS_IDENTITY_INVALID')
    expect(() => {
      hot.update({ ...identityOf(manager), privateKey: Uint8Array.of(1) })
    }).toThrowCode('PRIVATE_KEY_MALFORMED')
    expect(hot.identity).toEqual(identityOf(manager))
    for (const make of [secureContextOptions, serverContextOptions, clientContextOptions])
      expect(() => make(bad[0]!)).toThrowCode('TLS_IDENTITY_INVALID')
  })

  it('prints no private key in a refusal', () => {
    const pem = Buffer.from(worker.privateKey).toString('base64')
    expect(openSigner(worker.privateKey).keyType).toBe('p256')
    const error = thrownBy(() => hotTls({ ...identityOf(manager), privateKey: worker.privateKey }))
    expect(error).toMatchObject({ code: 'TLS_IDENTITY_INVALID' })
    const text = inspect(error, { depth: 9, showHidden: true })
    for (let at = 0; at + 24 <= pem.length; at += 24) expect(text.includes(pem.slice(at, at + 24))).toBe(false)
  })
})

it('peerOf works on the socket of an HTTP/2 session, also after the server’s identity changes', async () => {
  const hot = hotTls(identityOf(manager))
  const server = createSecureServer(hot.serverOptions())
  hot.serve(server)
  const seen: (string | undefined)[] = []
  server.on('stream', (stream: ServerHttp2Stream) => {
    seen.push(peerOf(stream.session!.socket as TLSSocket, trustOf(ours))?.nodeId)
    stream.respond({ ':status': 200 })
    stream.end('ok')
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.close()
  })
  const session = connectHttp2(
    `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    hotTls(identityOf(worker)).clientOptions(),
  )
  onTestFinished(() => {
    session.destroy()
  })
  const ask = async (): Promise<void> => {
    const stream = session.request({ ':path': '/' })
    stream.resume()
    await once(stream, 'end')
  }
  await ask()
  hot.update(identityOf(await ours.issue({ role: 'manager', nodeId: manager.nodeId })))
  await ask()
  expect(seen).toEqual([worker.nodeId, worker.nodeId])
})
