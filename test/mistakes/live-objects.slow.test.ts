// Released programs change some objects on purpose, or know them by their identity. No copy may hide that.
import { createServer as createHttpServer } from 'node:http'
import { createServer } from 'node:https'
import { PassThrough } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { runInNewContext } from 'node:vm'
import * as node from 'leastwise/identity/node/parts'
import * as identity from 'leastwise/identity/parts'
import { memoryStore, openJournal } from 'leastwise/raftlog/node'
import { createPublisher, httpSource, openPublisher } from 'leastwise/trust/node'
import { describe, expect, it, vi } from 'vitest'
import { connectExternalCa } from '../../blocks/external/src/ca/node/connect-external-ca.ts'
import { clearWrapper } from '../../blocks/mtls/src/key-file/key-file.ts'
import { secureContextOptions } from '../../blocks/mtls/src/tls/options/tls-options.ts'
import { goodAnswer, URL_1 } from '../blocks/external/support/external-support.ts'
import { tempDir } from '../support/temp-dir.ts'
import * as cluster from './support/cluster.ts'
import { describeKeptCommands } from './support/kept-commands.ts'
import { listen } from './support/network.ts'

const { ca, manager, now, otherRoot, ports, root, signal, trustDomain, verifier, worker } = cluster

describe('trust that the host withdraws in place', () => {
  it('ends in federatedRoots', () => {
    const own = { trustDomain, roots: [root, otherRoot] }
    const { rootsOf } = identity.federatedRoots(own, new Map())
    own.roots.shift()
    expect(rootsOf(trustDomain)).toEqual([otherRoot])
    own.roots = [root]
    expect(rootsOf(trustDomain)).toEqual([root])
  })

  it('is not taken from an object that is reused for another domain', () => {
    const own = { trustDomain, roots: [root] }
    const { rootsOf } = identity.federatedRoots(own, new Map())
    own.trustDomain = identity.parseTrustDomain('other.test')
    own.roots[0] = otherRoot
    expect([rootsOf(trustDomain), rootsOf(own.trustDomain)]).toEqual([[root], null])
  })

  it('ends in an external authority', async () => {
    const [roots, urls] = [[root, otherRoot], [identity.parseCfsslUrl(URL_1)]]
    const http = { post: async () => goodAnswer(worker.leaf) }
    const { issue } = identity.openExternalAuthority({ roots, urls, http, verifier })
    await issue(worker.csr, worker.grant, { now, signal })
    roots.shift()
    await expect(issue(worker.csr, worker.grant, { now, signal })).rejects.toThrowCode('ISSUED_ISSUER_UNTRUSTED')
  })

  it('ends in httpsPost', async () => {
    const request = { url: (await startCa()).url, body: root.der, deadlineMs: 60_000, maxAnswerBytes: 100, signal }
    const options = { serverRoots: root.pem, identity: () => worker.tls }
    const { post } = node.httpsPost(options)
    options.serverRoots = otherRoot.pem
    await expect(post(request)).rejects.toThrowCode('EXTERNAL_CA_UNTRUSTED')
  })

  it('ends in listedIssuers', () => {
    const from = { readView: () => cluster.viewWith(), now: () => now }
    const isRevoked = identity.listedIssuers(from)
    from.readView = () => cluster.viewWith(cluster.evictionOf(manager))
    expect(isRevoked(cluster.delegated.chain[1]!)).toBe(true)
  })

  it.each([{ role: 'worker' }, { zone: 'quarantine' }])('ends the connection of a peer that gets %o', (change) => {
    const registry = node.createConnectionRegistry({
      authorize: (one) => {
        expect(one).not.toMatchObject(change)
      },
    })
    const peer = { ...manager.peer }
    registry.bind(new PassThrough(), peer)
    Object.assign(peer, change)
    expect(registry.recheck()).toHaveLength(1)
  })

  it('ends in a cache that a registry has got later', () => {
    const [caches, clear] = [[] as { clear: () => void }[], vi.fn()]
    const registry = node.createConnectionRegistry({ authorize: () => undefined, caches })
    caches.push({ clear })
    registry.recheck()
    expect(clear).toHaveBeenCalledOnce()
  })
})

/** An external CA that notes the certificate of each client. */
async function startCa() {
  const grant = { hosts: ['127.0.0.1'], lifetimeMs: cluster.HOUR_MS }
  const { pem } = await identity.issueHostCertificate(ca, worker.csr, grant, ports)
  const tls = { ...secureContextOptions({ ...worker.tls, certificateChain: pem }), requestCert: true }
  const clients: string[] = []
  const server = createServer(tls, ({ socket }, response) => {
    if (socket instanceof TLSSocket) clients.push(identity.parseCertificate(socket.getPeerCertificate().raw).pem)
    response.writeHead(403).end()
  })
  return { clients, url: `https://127.0.0.1:${await listen(server)}/api/v1/cfssl/sign` }
}

it('connectExternalCa verifies the server by a root that is a copy without its fields', async () => {
  const { url, clients } = await startCa()
  const authority = connectExternalCa({ urls: [url], client: worker.tls }, structuredClone(root))
  await expect(authority.issue(worker.csr, worker.grant, { now, signal })).rejects.toThrowCode('EXTERNAL_CA_REFUSED')
  expect(clients).toEqual([worker.leaf.pem])
})

describe.each(['connectExternalCa', 'openCa'])('the client certificate of %s', async (call) => {
  const renewed = await identity.issueCertificate(ca, manager.csr, worker.grant, ports)
  const next = { privateKey: manager.tls.privateKey, certificateChain: renewed.pem }

  it.each<[string, (client: typeof next) => unknown, string]>([
    ['follows a renewal in place', (client) => Object.assign(client, next), renewed.pem],
    ['stays if its object is reused', (client) => Object.assign(client, manager.tls), worker.leaf.pem],
    ['stays if its key is wiped', (client) => client.privateKey.fill(0), worker.leaf.pem],
  ])('%s', async (_what, change, presented) => {
    const { url, clients } = await startCa()
    const external = { urls: [url], client: structuredClone(worker.tls) }
    const asking =
      call === 'openCa'
        ? node.openCa({ store: memoryStore(), root: root.pem, external })
        : connectExternalCa(external, root).issue(worker.csr, worker.grant, { now, signal })
    change(external.client)
    await expect(asking).rejects.toThrowCode('EXTERNAL_CA_REFUSED')
    expect(clients).toEqual([presented])
  })
})

it.each([
  ['follows a new password', 'ada', 'ada:second'],
  ['stays if its object is reused', 'bob', 'ada:first'],
])('a login %s', async (_what, username, sent) => {
  const server = createHttpServer(({ headers: { authorization } }, response) =>
    response.writeHead(authorization === undefined ? 401 : 200, { 'www-authenticate': 'Basic' }).end(authorization),
  )
  const credentials = { username: 'ada', password: 'first' }
  const source = httpSource(`http://127.0.0.1:${await listen(server)}`, { credentials })
  Object.assign(credentials, { username, password: 'second' })
  expect(Buffer.from((await source.fetch('root.json', 100))!).toString()).toBe(`Basic ${btoa(sent)}`)
})

it('a publisher follows a new password', async () => {
  const logins = new Set<string | undefined>()
  const registry = createHttpServer(({ headers }, response) => {
    logins.add(headers.authorization)
    response.writeHead(401, { 'www-authenticate': 'Basic' }).end()
  })
  const login = { host: `127.0.0.1:${await listen(registry)}`, username: 'ada', password: 'first' }
  const options = { directory: tempDir(), wrapper: clearWrapper, credentials: [login] }
  const publishers = [await createPublisher(options), await openPublisher(options)]
  login.password = 'second'
  for (const { sign } of publishers) await expect(sign({ app: { image: `${login.host}/app:1` } })).rejects.toThrow()
  expect([...logins]).toEqual([undefined, `Basic ${btoa('ada:second')}`])
})

describeKeptCommands('journal', async (rules) => await openJournal({ store: memoryStore(), ...rules }))

it('a journal keeps its first state if the host reuses the object initial', async () => {
  const initial = { names: ['first'] }
  const evolve = ({ names }: typeof initial, name: string) => ({ names: [...names, name] })
  await using journal = await openJournal({ store: memoryStore(), initial, evolve })
  initial.names.push('changed')
  await journal.append('second')
  expect(journal.state).toEqual({ names: ['first', 'second'] })
})

it('a store takes bytes from another realm', async () => {
  const store = memoryStore()
  await store.append('ca', 0, runInNewContext('Uint8Array.of(1, 2)') as Uint8Array)
  expect([...(await store.read('ca', 0))[0]!.record]).toEqual([1, 2])
})
