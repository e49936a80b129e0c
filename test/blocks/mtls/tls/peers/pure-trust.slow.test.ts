// `peerOf`, `clientContextOptions` and `openService` take the trust of a host of the pure functions.
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type ConnectionOptions, connect, createServer, type TLSSocket, type TlsOptions } from 'node:tls'
import { type ClusterTrust, createCsr, issueServiceCertificate, type Role } from 'leastwise/identity'
import * as node from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { newId, PureHost } from '../../../../packages/identity/support/pure-host.ts'
import { tempDir } from '../../../../support/temp-dir.ts'

const host = await PureHost.found(Date.now())

async function createMachine(role: Role, issuer = host) {
  const key = node.createNodeKey()
  const nodeId = newId()
  const certificateChain = await issuer.certify({ nodeId, role }, await createCsr(key))
  return {
    nodeId,
    tls: { privateKey: node.exportPrivateKey(key), certificateChain, trustBundle: issuer.cluster.trust.roots },
  }
}

const manager = await createMachine('manager')
const worker = await createMachine('worker')
const evicted = await createMachine('worker')
const observer = await host.join()

async function issueService(nodeId: string) {
  const key = node.createNodeKey()
  const csr = await createCsr(key)
  const issued = await issueServiceCertificate(host.cluster, host.keys, csr, { service: 'web', nodeId }, host.ports)
  return { pem: node.exportPrivateKey(key, 'pem') + issued.chain, roots: issued.serviceRoots }
}

const honestWeb = await issueService(worker.nodeId)
const evictedWeb = await issueService(evicted.nodeId)
host.evict(evicted)
await host.take(observer)
const stale = { ...observer.trust, evictions: { ...observer.trust.evictions, validUntil: 0 } }

const codeOf = (error: unknown): string => (error as { readonly code: string }).code

/** Returns what the server answers, or the code with which either side refuses. */
async function exchange(
  options: TlsOptions,
  client: ConnectionOptions,
  answer: (socket: TLSSocket) => unknown = () => 'ok',
) {
  const server = createServer(options, (socket) => {
    socket.on('error', () => undefined)
    try {
      socket.end(String(answer(socket)))
    } catch (error) {
      socket.end(codeOf(error))
    }
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  return await text(connect({ ...client, host: '127.0.0.1', port })).catch(codeOf)
}

it.each([
  ['the server', host.cluster.trust],
  ['a node', observer.trust],
])('both ends refuse an evicted node with the trust of %s', async (_owner, trust: ClusterTrust) => {
  const nameCaller = (socket: TLSSocket) => node.peerOf(socket, { ...trust, now: Date.now })?.nodeId
  const callManager = ({ tls }: typeof worker) =>
    exchange(node.serverContextOptions(manager.tls), node.clientContextOptions(tls), nameCaller)
  expect(await callManager(worker)).toBe(worker.nodeId)
  expect(await callManager(evicted)).toBe('PEER_EVICTED')

  const client = node.clientContextOptions(manager.tls, 'swarm-worker', trust)
  expect(await exchange(node.serverContextOptions(worker.tls), client)).toBe('ok')
  expect(await exchange(node.serverContextOptions(evicted.tls), client)).toBe('PEER_EVICTED')
})

it('a client with a stale list reaches only a manager', async () => {
  const client = node.clientContextOptions(worker.tls, 'swarm-node', stale)
  expect(await exchange(node.serverContextOptions(manager.tls), client)).toBe('ok')
  expect(await exchange(node.serverContextOptions(worker.tls), client)).toBe('EVICTIONS_STALE')
})

it('a client refuses a trust with other roots than its own, and a damaged one', () => {
  const optionsFor = (change: object) => () =>
    node.clientContextOptions(worker.tls, undefined, { ...observer.trust, ...change })
  expect(optionsFor({ roots: '' })).toThrow('trust.roots')
  expect(optionsFor({ evictions: { ...observer.trust.evictions, entries: [{}] } })).toThrow(TypeError)
})

it('a client refuses a root that the trust of the server has dropped, although its identity still has it', async () => {
  const leaked = await PureHost.found(Date.now())
  const old = await createMachine('manager', leaked)
  await leaked.rotate({ exposed: true })
  const fresh = await createMachine('manager', leaked)
  leaked.dropRoot()
  const { trust } = leaked.cluster
  for (const client of [
    node.clientContextOptions(fresh.tls, 'swarm-manager', trust),
    node.anonymousContextOptions(fresh.tls.trustBundle, 'swarm-manager', trust),
  ]) {
    expect(await exchange(node.serverContextOptions(fresh.tls), client)).toBe('ok')
    expect(await exchange(node.serverContextOptions(old.tls), client)).toBe('SELF_SIGNED_CERT_IN_CHAIN')
  }
})

it('openService reads the evictions as JSON', async () => {
  const directory = tempDir()
  writeFileSync(join(directory, 'service.pem'), honestWeb.pem)
  writeFileSync(join(directory, 'service-ca.pem'), honestWeb.roots)
  writeFileSync(join(directory, 'service-evictions'), JSON.stringify(observer.trust.evictions))
  await using service = await node.openService({ directory })
  const callAs = ({ pem, roots }: typeof honestWeb) =>
    exchange(
      { key: honestWeb.pem, cert: honestWeb.pem, ca: roots, requestCert: true },
      { key: pem, cert: pem, ca: roots, servername: 'web' },
      (socket) => service.peerOf(socket, { service: 'web' }).nodeId,
    )
  expect(await callAs(honestWeb)).toBe(worker.nodeId)
  expect(await callAs(evictedWeb)).toBe('PEER_EVICTED')
})
