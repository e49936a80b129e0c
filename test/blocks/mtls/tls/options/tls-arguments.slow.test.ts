// A check that a program gives to a TLS call is enforced, or the call refuses it.

import { once } from 'node:events'
import { createServer, type RequestOptions } from 'node:https'
import { connect, type TLSSocket } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import * as node from 'leastwise/identity/node/parts'
import * as identity from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import {
  ca,
  clusterId,
  domains,
  evictionOf,
  HOUR_MS,
  hold,
  manager,
  now,
  otherClusterId,
  ports,
  root,
  signal,
  trust,
  viewWith,
  worker,
} from '../../../../mistakes/support/cluster.ts'
import { callWith } from '../../../../mistakes/support/decision.ts'
import { pass } from '../../../../mistakes/support/mistakes.ts'
import { isServed, listen, respond } from '../../../../mistakes/support/network.ts'
import { keepAliveAgent } from '../../support/tls-clients.ts'

const serverOf = (tls: node.TlsIdentity) =>
  createServer({ ...node.serverContextOptions(tls), ALPNProtocols: ['http/1.1'] }, respond)

/** Returns the manager's end of a connection. */
async function connectWith(options: object): Promise<TLSSocket> {
  const server = serverOf(manager.tls)
  connect({ ...options, host: '127.0.0.1', port: await listen(server) }).on('error', pass)
  return ((await once(server, 'secureConnection')) as [TLSSocket])[0]
}

const WORKER_LIMITS = { role: 'worker', zone: 'web', nodeId: worker.peer.nodeId } as const
const OTHER_LIMITS = [
  [{ role: 'manager' }, 'PEER_WRONG_ROLE'],
  [{ zone: 'pay' }, 'PEER_WRONG_ZONE'],
  [{ nodeId: manager.peer.nodeId }, 'PEER_WRONG_NODE'],
] as const

describe('peerOf', () => {
  it.for(OTHER_LIMITS)('enforces %j, also for a connection that it has verified', async ([limits, code]) => {
    const socket = await connectWith(node.clientContextOptions(worker.tls))
    expect(() => node.peerOf(socket, { ...trust, ...limits })).toThrowCode(code)
    expect(node.peerOf(socket, { ...trust, ...WORKER_LIMITS })?.nodeId).toBe(worker.peer.nodeId)
    expect(() => node.peerOf(socket, { ...trust, ...limits })).toThrowCode(code)
  })

  it.for(OTHER_LIMITS)('throws for a client without a certificate if it has the limit %j', async ([limits]) => {
    const socket = await connectWith(node.anonymousContextOptions(root.pem))
    expect(node.peerOf(socket, trust)).toBeNull()
    expect(() => node.peerOf(socket, { ...trust, ...limits })).toThrowCode('PEER_UNKNOWN')
  })

  it('of a gate takes the arguments of map, and no other surplus', async () => {
    const socket = await connectWith(node.clientContextOptions(worker.tls))
    using gate = node.createPeerGate({ roots: () => trust.roots, evictions: hold(), now: Date.now, whenStale: 'pass' })
    expect([socket].map(gate.peerOf)).toMatchObject([WORKER_LIMITS])
    for (const surplus of [['manager'], [{ role: 'manager' }], [trust, 'manager']])
      expect(() => callWith(gate.peerOf, socket, ...surplus)).toThrow(TypeError)
  })
})

describe.each([
  ['clientContextOptions', (name?: never, checks?: object) => node.clientContextOptions(manager.tls, name, checks)],
  ['anonymousContextOptions', (name?: never, checks?: object) => node.anonymousContextOptions(root.pem, name, checks)],
])('%s', (_, optionsFor) => {
  const NODE_NAME = `${worker.peer.nodeId}.web.${clusterId}`
  const callWorker = async (name: string | undefined, checks: object) =>
    await isServed(await listen(serverOf(worker.tls)), optionsFor(name as never, checks))

  it.for(['swarm-worker', 'swarm-node', NODE_NAME])('enforces each check for the name %s', async (name) => {
    expect(await callWorker(name, { ...WORKER_LIMITS, clusterId, evictions: hold() })).toBe(true)
    for (const [checks, code] of [
      ...OTHER_LIMITS,
      [{ clusterId: otherClusterId }, 'PEER_WRONG_CLUSTER'],
      [{ evictions: hold(viewWith(evictionOf(worker))) }, 'PEER_EVICTED'],
    ] as const)
      await expect(callWorker(name, checks)).rejects.toThrowCode(code)
  })

  it('calls a worker by default if it wants that role', async () => {
    expect(await callWorker(undefined, { role: 'worker' })).toBe(true)
  })

  it('shares no connection with a client that has other limits', async () => {
    const [port, agent] = [await listen(serverOf(worker.tls)), keepAliveAgent()]
    const optionsWith = (checks: object): RequestOptions => ({ ...optionsFor('swarm-node' as never, checks), agent })
    for (const [limits, code] of OTHER_LIMITS) {
      expect(await isServed(port, optionsWith({}))).toBe(true)
      await expect(isServed(port, optionsWith(limits))).rejects.toThrowCode(code)
    }
  })

  it('accepts a host certificate only without checks', async () => {
    const terms = { hosts: ['api.test'], lifetimeMs: HOUR_MS }
    const { pem } = await identity.issueHostCertificate(ca, worker.csr, terms, ports)
    const port = await listen(serverOf({ ...worker.tls, certificateChain: pem }))
    expect(await isServed(port, optionsFor('api.test' as never))).toBe(true)
    await expect(isServed(port, optionsFor('api.test' as never, { authorize: pass }))).rejects.toThrow(
      identity.IdentityError,
    )
  })

  it('refuses checks in the place of the name, and null in the place of the checks', () => {
    expect(() => optionsFor(undefined, null as never)).toThrow(TypeError)
    expect(() => optionsFor({ authorize: pass } as never)).toThrow(/servername must be a string/)
  })
})

describe('TLS options without a certificate', () => {
  const NO_CERTIFICATES = [undefined, '', 'ca.pem', new Uint8Array(0), ['ca.pem'], [undefined], root.pem.slice(0, 200)]

  it.for(NO_CERTIFICATES.map((value) => ({ value })))('are refused for the trust bundle $value', ({ value }) => {
    const tls = { ...worker.tls, trustBundle: value }
    expect(() => callWith(node.anonymousContextOptions, value)).toThrow(/^trustBundle/)
    for (const call of [node.serverContextOptions, node.clientContextOptions, node.hotTls])
      expect(() => callWith(call, tls)).toThrow(/^trustBundle/)
  })

  it.for([{ value: undefined }, { value: '' }, { value: [] }])('are refused for the chain $value', ({ value }) => {
    const tls = { ...worker.tls, certificateChain: value }
    for (const call of [node.serverContextOptions, node.clientContextOptions, node.hotTls])
      expect(() => callWith(call, tls)).toThrow(/^certificateChain/)
  })

  it('trust nobody for an empty list', async () => {
    const port = await listen(serverOf(manager.tls))
    await expect(isServed(port, node.anonymousContextOptions([]))).rejects.toThrow(/certificate/)
  })
})

const hot = node.hotTls(worker.tls)
const gateOptions = { roots: () => trust.roots, evictions: hold(), now: Date.now, whenStale: 'pass' }
const SERVER_CHECKS = ['role', 'zone', 'nodeId', 'clusterId', 'authorize', 'evictions']
const NO_SOCKET = {} as never

/** Each call with valid options, and its checks. None of the calls gets as far as its socket or its server. */
const CALLS: Readonly<Record<string, readonly [(options: never) => unknown, object, ...checks: string[]]>> = {
  clientContextOptions: [(given) => node.clientContextOptions(worker.tls, undefined, given), {}, ...SERVER_CHECKS],
  anonymousContextOptions: [(given) => node.anonymousContextOptions(root.pem, undefined, given), {}, ...SERVER_CHECKS],
  'hotTls: managers': [(managers) => node.hotTls(worker.tls, { managers }), {}, ...SERVER_CHECKS],
  hotTls: [(given) => node.hotTls(worker.tls, given), {}, 'admit', 'managers'],
  'hot.dial': [hot.dial, { host: '127.0.0.1', port: 1 }],
  'hot.drain': [hot.drain, { clock: node.systemClock, deadlineMs: 0, signal }],
  hotAgent: [(given) => node.hotAgent(hot, given), { maxSockets: 1 }],
  'hotDispatcher: connect': [
    (settings) => node.hotDispatcher(hot, pass as never, { connect: settings }),
    { timeout: 1 },
  ],
  hotDispatcher: [(given) => node.hotDispatcher(hot, pass as never, given), {}],
  hotGrpcChannel: [(given) => node.hotGrpcChannel(hot, grpc, given), { target: '127.0.0.1:1' }],
  hotHttp2: [(given) => node.hotHttp2(hot, 'https://127.0.0.1:1', given), {}],
  createPeerGate: [node.createPeerGate, gateOptions, 'authorize', 'evictions', 'whenStale'],
  createConnectionRegistry: [node.createConnectionRegistry, { authorize: pass }, 'authorize'],
  peerOf: [(given) => node.peerOf(NO_SOCKET, given), trust, 'role', 'zone', 'nodeId', 'isRevokedIssuer'],
  svidOf: [(given) => node.svidOf(NO_SOCKET, given), { domains, now }, 'isRevokedIssuer', 'evictions'],
  operatorOf: [(given) => node.operatorOf(NO_SOCKET, given), trust],
}

describe.for(Object.entries(CALLS))('%s', ([name, [call, options, ...checks]]) => {
  const callWithChange = async (change: object): Promise<unknown> => await callWith(call, { ...options, ...change })

  it('refuses an unknown option', async () => {
    await expect(callWithChange({ authorise: pass })).rejects.toThrow(`${name} has no option "authorise"`)
  })

  for (const check of checks)
    it(`refuses ${check} if it is present and undefined`, async () => {
      await expect(callWithChange({ [check]: undefined })).rejects.toThrow(`${name}: ${check} must be`)
    })

  if (checks.includes('evictions'))
    it('refuses evictions without a view', async () => {
      await expect(callWithChange({ evictions: { view: undefined } })).rejects.toThrow(`${name}: evictions must be`)
    })
})
