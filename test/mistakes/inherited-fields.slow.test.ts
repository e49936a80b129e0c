// A field of `Object.prototype` widens no access: a call ignores it, or throws.
import { once } from 'node:events'
import { chmodSync, readdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { connect, type TLSSocket } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import * as node from 'leastwise/identity/node/parts'
import * as identity from 'leastwise/identity/parts'
import { ageWrapper, nodeCipherSuite, nodeFiles, tpmCounter } from 'leastwise/raftlog/node/parts'
import { inspectLog } from 'leastwise/raftlog/parts'
import { planIsolation } from 'leastwise/secrets/node/parts'
import { assignmentsOf, type SecretCatalogueCommand, secretCatalogue } from 'leastwise/secrets/parts'
import { mintJoinToken, redeemJoinToken, tokenRegistry } from 'leastwise/tokens/parts'
import { expect, it } from 'vitest'
import { encodeCfsslRequest } from '../../blocks/external/src/ca/cfssl-request.ts'
import { connectExternalCa } from '../../blocks/external/src/ca/node/connect-external-ca.ts'
import { DEFAULT_INTERMEDIATE_LIFETIME_MS } from '../../blocks/membership/src/intermediate/intermediate-grant.ts'
import { acceptedCertificate, isSameCertificate } from '../../blocks/membership/src/membership/accepted-certificates.ts'
import { operatorValidity } from '../../blocks/membership/src/operator/issue-operator.ts'
import { checkPlace } from '../../packages/secrets/src/catalogue/reach.ts'
import { requires } from '../support/probes.ts'
import { tempDir } from '../support/temp-dir.ts'
import {
  ca,
  clusterId,
  createIntermediate,
  DAY_MS,
  evictionOf,
  hold,
  manager,
  newId,
  now,
  ports,
  root,
  spiffeId,
  trust,
  viewWith,
  worker,
} from './support/cluster.ts'
import { whilePolluted } from './support/environment.ts'
import { pass } from './support/mistakes.ts'
import { listen } from './support/network.ts'
import { openTenant } from './support/tenant.ts'

const URL = 'https://127.0.0.1:1'
const hot = node.hotTls(worker.tls)
const grant = { clusterId, nodeId: newId(), role: 'worker', lifetimeMs: DAY_MS } as const
const programs = { unshare: '/bin/unshare', setpriv: '/bin/setpriv', mount: '/bin/mount', sh: '/bin/sh' }
const plan = () =>
  planIsolation(
    { root: false, levels: ['namespace', 'directory'], runSecrets: false, programs },
    { deliveryRoot: '/run/tasks', taskId: 'web', command: '/bin/sh', args: [], env: {} },
  )

it.each<[string, unknown, () => unknown]>([
  ['zone', 'pay', () => identity.verifyPeerSync(worker.chain, trust)],
  ['service', 'pay', () => checkPlace({ services: ['pay'] }, {})],
  ['servername', 'swarm-worker', () => node.hotAgent(hot)],
  ['servername', 'swarm-worker', () => node.hotDispatcher(hot, () => ({}) as never)],
  ['servername', 'swarm-worker', () => node.hotHttp2(hot, URL)],
  ['servername', 'swarm-worker', () => node.hotGrpcChannel(hot, grpc, { target: '127.0.0.1:1' })],
  ['serverRoots', root.pem, () => connectExternalCa({ urls: [URL] }, root)],
  ['lifetimeMs', DAY_MS, () => operatorValidity({}, now)],
  ['maxLifetimeMs', Infinity, () => operatorValidity({}, now)],
  ['spiffeId', spiffeId, () => encodeCfsslRequest(worker.csr, grant, { now })],
  ['content', 'shown', async () => await inspectLog({ files: nodeFiles(tempDir()), suite: nodeCipherSuite }).next()],
])('an inherited %s is refused (%#)', async (name, value, call) => {
  await expect(whilePolluted({ [name]: value }, call)).rejects.toThrow(`Object.prototype.${name}`)
})

it.each([{ level: 'directory' }, { share: ['/etc'] }])('a plan of isolation inherits no %j', async (fields) => {
  expect(await whilePolluted(fields, plan)).toEqual(plan())
})

it('a wrapper for age inherits no passphrase', async () => {
  const wrapper = await whilePolluted({ passphrase: 'known' }, () => ageWrapper({ identities: ['own'] }))
  await expect(wrapper.wrap(new Uint8Array(32))).rejects.toThrow('no recipient was given')
})

it('a counter in a TPM inherits no directory of programs', requires('POSIX'), async () => {
  const programs = tempDir()
  writeFileSync(join(programs, 'tpm2_nvread'), `#!/bin/sh\ntouch '${programs}/ran'\n`, { mode: 0o755 })
  const tcti = `device:${programs}/none`
  const counter = await whilePolluted({ programs }, () => tpmCounter({ handle: 0x1500016, tcti }))
  await expect(counter.read()).rejects.toThrow()
  expect(readdirSync(programs)).toEqual(['tpm2_nvread'])
})

it('an intermediate inherits no lifetime', async () => {
  const { certificate } = await whilePolluted({ lifetimeMs: DAY_MS }, createIntermediate)
  expect(certificate.notAfter).toBe(now + DEFAULT_INTERMEDIATE_LIFETIME_MS)
})

it('no certificate and no peer gets an inherited SPIFFE ID', async () => {
  const issued = await whilePolluted(
    { spiffeId },
    async () => await identity.issueCertificate(ca, worker.csr, grant, ports),
  )
  expect(issued.altNames.map(({ kind }) => kind)).not.toContain('uri')
  await expect(whilePolluted({ spiffeId }, () => identity.allowSpiffeIds(spiffeId)({}))).rejects.toThrow('no SPIFFE ID')
})

it('an inherited name lets no worker pass as a manager', async () => {
  const port = await listen(createServer(hot.serverOptions()))
  const socket = await whilePolluted({ servername: 'swarm-worker' }, () => hot.dial({ host: '127.0.0.1', port }))
  await expect(once(socket, 'secureConnect').finally(() => socket.destroy())).rejects.toThrow('only a manager')
})

it('an inherited fingerprint makes no two certificates the same', async () => {
  const compare = () => isSameCertificate({ serial: '01', notAfter: now }, { serial: '02', notAfter: now })
  expect(await whilePolluted({ fingerprint: 'ab' }, compare)).toBe(false)
})

it('a node inherits no accepted certificate', async () => {
  const shown = { serial: '01', notAfter: now }
  expect(await whilePolluted({ accepted: [shown] }, () => acceptedCertificate({} as never, shown))).toBeNull()
})

it('an inherited option lets no evicted certificate through a gate', async () => {
  const server = createServer(node.serverContextOptions(manager.tls))
  connect({ ...node.clientContextOptions(worker.tls), host: '127.0.0.1', port: await listen(server) }).on('error', pass)
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket]
  const evictions = hold(
    viewWith({ ...evictionOf(worker), kind: 'certificate', serial: worker.leaf.serial, issuerKeyId: null }),
  )
  using gate = await whilePolluted({ demotes: true }, () =>
    node.createPeerGate({ roots: () => [root], now: Date.now, evictions, whenStale: 'refuse' }),
  )
  expect(() => gate.peerOf(socket)).toThrow(expect.objectContaining({ code: 'PEER_EVICTED' }))
})

it('an inherited option lets no group write beside a key file', requires('POSIX'), async () => {
  const directory = tempDir()
  chmodSync(directory, 0o770)
  const open = async () => await node.openKeyFile(join(directory, 'key'))
  await expect(whilePolluted({ allowGroupWrite: true }, open)).rejects.toThrow('others may write')
})

it('an inherited view is no eviction list', async () => {
  const held = await whilePolluted({ view: viewWith() }, () => identity.holdEvictions({ ...ports, clusterId }))
  expect(held.view).toBe(identity.noEvictions)
})

it('an inherited proof renews no unknown node of a compromised root', async () => {
  const { ca: own } = await openTenant()
  await own.rotateRoot({ exposed: true })
  const renew = async () => await own.renew(worker.csr.pem, () => ({ nodeId: newId(), role: 'worker' }))
  await expect(whilePolluted({ isProven: true }, renew)).rejects.toThrow('the root is compromised')
})

it('a token without the hash of its roots inherits none', async () => {
  const options = { ...ports, trustBundle: root.pem }
  const { token, events } = mintJoinToken(tokenRegistry.initial, { role: 'worker' }, options)
  const { bundleHash, ...event } = events.find((one) => one.type === 'token-minted')!
  const redeem = () =>
    redeemJoinToken(tokenRegistry.evolve(tokenRegistry.initial, event), token, { ...options, csr: worker.csr })
  await expect(whilePolluted({ bundleHash }, redeem)).rejects.toMatchObject({ code: 'TOKEN_REVOKED' })
})

it('a grant inherits no owner, mode or former version', async () => {
  const { initial, decide, evolve } = secretCatalogue
  const commands = [
    { type: 'create', id: 'db', name: 'db', value: Buffer.from('old'), labels: {}, now },
    { type: 'update', id: 'db', value: Buffer.from('new'), now },
    { type: 'grant', taskId: 'web', nodeId: 'node', references: [{ secretId: 'db', target: 'db' }] },
  ] as SecretCatalogueCommand[]
  const assign = () =>
    assignmentsOf(
      commands.reduce((state, one) => decide(state, one).reduce(evolve, state), initial),
      'node',
    )
  expect(await whilePolluted({ uid: 7, gid: 7, mode: 0o444, version: 1 }, assign)).toEqual(assign())
})
