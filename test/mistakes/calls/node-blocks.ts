import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import { connect, createServer } from 'node:net'
import * as grpc from '@grpc/grpc-js'
import {
  type CaGrant,
  createNodeKey,
  exportPrivateKey,
  generateUnlockKey,
  memoryStore,
  openCa,
} from 'leastwise/identity/node'
import { issueCertificate, parseCertificate, parseCertificateChain } from 'leastwise/identity/parts'
import * as undici from 'undici'
import { expect, vi } from 'vitest'
import { localAuthority } from '../../../blocks/external/src/ca/signing-authority.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { entry } from '../support/catalogue.ts'
import { ca as authority, HOUR_MS, manager, newId, ports, root, rootKey, worker } from '../support/cluster.ts'
import { askEcho, createEcho } from '../support/echo.ts'
import { openBlocks } from '../support/members.ts'
import { isServed, listen, respond } from '../support/network.ts'
import { port } from '../support/values.ts'
import { raw } from '../support/watch.ts'

const blocks = await openBlocks()
const { token } = await blocks.tokens.create({ role: 'worker', zone: 'web', uses: 1000 })
const ignore = (): void => undefined
for (const module of [grpc, undici]) port(module)

entry('a CA', async ({ identity, canary, together, runsAs, fails }) => {
  const authors = new Map<unknown, string>()
  await using ca = await identity.openCa({
    store: memoryStore(),
    unlockKey: Buffer.from(generateUnlockKey()),
    root: root.der,
    key: canary(exportPrivateKey(rootKey)),
    temporary: { zones: ['jobs'] },
    onEvent: (event) => {
      if (event.event === 'node-removed') runsAs()
      if (event.event === 'certificate-issued') runsAs(authors.get(event.nodeId))
    },
  })
  await together(async (user) => {
    const grant = { nodeId: newId(), role: 'worker', zone: user } as const
    authors.set(grant.nodeId, user)
    await ca.sign(worker.csr.der, grant)
    await ca.renew(manager.csr.der, () => grant)
    await ca.setRole(grant.nodeId, 'manager')
    await ca.node(grant.nodeId)
    await ca.nodes()
    await ca.evict(grant.nodeId)
    await fails(() => ca.sign(worker.csr.pem, grant))
  })
  await ca.signHost(worker.csr.der, { hosts: ['shop.test'] })
  await ca.serviceBundle()
  await ca.evictedNodes()
  await ca.evictions()
  await ca.crl({ lifetimeMs: HOUR_MS })
  await ca.rotateRoot({ key: canary(exportPrivateKey(createNodeKey())) })
  await ca.finishRotation()
  await ca.lock({ unlockKey: Buffer.from(generateUnlockKey()) })

  const grant = { nodeId: newId(), role: 'worker' } as const
  for (const wrong of [{ nodeId: token }, { zone: token }, { [token]: '' }])
    await fails(() => ca.sign(worker.csr.pem, { ...grant, ...wrong }))
  await fails(() => ca.sign(token, grant))
  await fails(() => ca.evict(token))
  await fails(() => ca.signHost(worker.csr.pem, { hosts: [token] }))
})

entry(
  'callbacks of a CA that fill in one object for each answer',
  async ({ identity, together }) => {
    const [grant, hosts] = [{} as CaGrant, [''] as string[]]
    await using ca = await identity.openCa({
      store: memoryStore(),
      hosts: (node) => hosts.fill(`n${node.nodeId}.test`),
    })
    await together(async (zone) => {
      const nodeId = newId()
      await ca.renew(worker.csr.pem, () => Object.assign(grant, { nodeId, zone, role: 'worker' }))
      expect(await ca.node(nodeId)).toMatchObject({ zone })
    })
    const members = await together(async () => await identity.openIdentity({ store: memoryStore(), ca }))
    await together(async (_, at) => {
      await using me = members[at]!
      await me.watchHostCertificate(({ cert }) => {
        expect(parseCertificateChain(cert)[0]?.dnsNames).toEqual([`n${me.nodeId}.test`])
      })
    })
  },
  { logged: { 'openIdentity.watchHostCertificate 0 0.key': 'asked' } },
)

entry('an external CA that changes the grant which it gets', async ({ identity, fails }) => {
  const signing = localAuthority(authority, ports)
  const issue: typeof signing.issue = async (csr, grant, options) =>
    await signing.issue(csr, grant.zone === 'web' ? Object.assign(grant, { role: 'manager' }) : grant, options)
  await using ca = await identity.openCa({ store: memoryStore(), root: root.pem, external: { ...signing, issue } })
  await fails(() => ca.sign(worker.csr.pem, { nodeId: newId(), role: 'worker', zone: 'web' }))
})

entry(
  'a server, and a machine that joins at its URL',
  async ({ identity, log, together, runsAs, fails }) => {
    await using me = await identity.openIdentity({ store: memoryStore(), ca: blocks.ca, onEvent: ignore })
    const server = me.serveHttps({ tokens: blocks.tokens }, (request, response) => {
      Object.assign(me.peerOf(request), { role: 'manager', zone: 'pay' })
      response.end(me.peerOf(request, { role: 'worker', zone: 'web' }).nodeId)
    })
    const at = await listen(server)
    const url = `https://127.0.0.1:${at}`
    const tunnel = await listen(createServer((stream) => server.accept(stream, { address: 'tunnel' })))
    await using member = await identity.openIdentity({
      store: memoryStore(),
      url: [url],
      token: Buffer.from(token),
      connect: () => connect(tunnel, '127.0.0.1'),
      onRenewed: () => runsAs(),
    })
    const dispatcher = member.dispatcher(undici, { role: 'manager' }, { connect: { family: 4 } as object })
    for (const renewed of [me, member]) {
      for (const _ of [1, 2]) expect(await isServed(at, member.clientOptions({ nodeId: me.nodeId }))).toBe(true)
      log('response', await undici.fetch(url, { dispatcher: raw(dispatcher) }))
      await together(renewed.renewNow)
    }
    await fails(() => identity.openIdentity({ store: memoryStore(), url: token, token }))
    await fails(() => identity.openIdentity({ store: memoryStore(), url, token: `${token.slice(0, -5)}00000` }))
  },
  { reused: { 'openIdentity.peerOf result': 'lent' } },
)

entry('a peer whose certificate the CA has lost', async ({ identity }) => {
  const warnings = collectWarnings('LEASTWISE_CA_RESTORED')
  await using ca = await openCa({ store: memoryStore(), root: root.pem, key: rootKey })
  await using me = await identity.openIdentity({ store: memoryStore(), ca })
  const grant = { nodeId: newId(), role: 'worker', clusterId: ca.clusterId, lifetimeMs: HOUR_MS } as const
  const { pem: cert } = await issueCertificate(authority, worker.csr, grant, ports)
  const server = createSecureServer({ ...raw(me).serverOptions(), allowHTTP1: true }, (request, response) =>
    response.end(me.peerOf(request).role),
  )
  await isServed(await listen(server), { cert, key: exportPrivateKey(worker.key, 'pem'), rejectUnauthorized: false })
  await expect.poll(() => warnings().join(), { timeout: 30_000 }).toContain(grant.nodeId)
})

entry('a recipe for joins that clears its grant', async ({ identity }) => {
  const zones: unknown[] = []
  const grant = { nodeId: newId(), role: 'worker' as const, zone: '' }
  await using ca = await openCa({
    store: memoryStore(),
    root: root.pem,
    key: {
      ...rootKey,
      sign: (data: Uint8Array) => {
        grant.zone = 'cleared'
        return rootKey.sign(data)
      },
    },
  })
  await using me = await identity.openIdentity({
    store: memoryStore(),
    ca,
    onEvent: (event) => event.event === 'node-joined' && zones.push(event.zone),
  })
  const at = await listen(
    me.serveHttps({ tokens: port({ redeem: async () => Object.assign(grant, { zone: 'web' }) }) }),
  )
  const joining = { url: `https://127.0.0.1:${at}`, token: () => 'a JWT', trustBundle: Buffer.from(root.pem) }
  await using member = await identity.openIdentity({ store: memoryStore(), ...joining })
  expect([member.zone, ...zones]).toEqual(['web', 'web'])
})

entry("a machine with its host's transport and servers", async ({ identity, log }) => {
  const grant = { nodeId: newId(), role: 'worker' } as const
  const sign = async (csr: string) => await blocks.ca.sign(csr, grant)
  const trustBundle = parseCertificate(blocks.ca.trustBundle).der
  await using me = await identity.openIdentity({ store: memoryStore(), trustBundle, join: sign, renew: sign })
  await me.updateEvictions(Buffer.from(await blocks.ca.evictions()))
  await me.lock({ unlockKey: generateUnlockKey() })
  me.tls({ servername: 'db.test' })
  const server = createSecureServer({ ...raw(me.serverOptions()), allowHTTP1: true }, respond)
  const arrived = once(server, 'secureConnection')
  await isServed(await listen(server), blocks.server.clientOptions({ role: 'worker' }))
  log('socket', await arrived)

  const at = await listen(
    me.serveGrpc(
      grpc,
      createEcho((call) => log('call', [call, me.peerOf(call, 'worker')])),
    ),
  )
  const channel = me.grpcChannel(grpc, {
    target: `127.0.0.1:${at}`,
    role: 'worker',
    channel: { 'grpc.enable_retries': 0 },
  })
  await askEcho(raw(channel))
  await me.renewNow()
  await askEcho(raw(channel))
  channel.close()
})

entry('a server whose store fails while a user rotates the root', async ({ identity, together, runsAs }) => {
  const [store, onRenewalFailed] = [{ ...memoryStore() }, vi.fn(() => runsAs())]
  const append = vi.spyOn(store, 'append')
  await using ca = await openCa({ store: memoryStore() })
  await using _me = await identity.openIdentity({ store, ca, onRenewalFailed })
  append.mockRejectedValue(new Error('the database is down'))
  await together(async () => await ca.rotateRoot())
  await expect.poll(() => onRenewalFailed.mock.calls.length, { timeout: 30_000 }).toBeGreaterThan(0)
})
