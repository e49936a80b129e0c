// `peerOf` keeps the verification of each connection. Whatever it has kept, it must say what a new `verifyPeer` says.
import { once } from 'node:events'
import type { TLSSocket } from 'node:tls'
import { errorCodeOf } from '@leastwise/base'
import * as fc from 'fast-check'
import { createNodeKey, systemPorts, systemVerifier } from 'leastwise/identity/node'
import { clientContextOptions, type PeerTrust, peerOf, serverContextOptions } from 'leastwise/identity/node/parts'
import {
  type Certificate,
  createCsr,
  issueCertificate,
  openAuthority,
  type PeerIdentity,
  parseCertificate,
  parseClusterId,
  parseNodeId,
  parseSpiffeId,
  parseTrustDomain,
  type Role,
  type Signer,
  selfSignedRoot,
  verifyPeer,
} from 'leastwise/identity/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { crossSignRoot } from '../../../../../blocks/external/src/ca/cross-sign.ts'
import { dial, listen } from '../../support/tls-support.ts'

const DAY_MS = 86_400_000
const START = Date.now()
const CLUSTER_ID = parseClusterId('c'.repeat(25))
const NODE_ID = parseNodeId('n'.repeat(25))
const [oldKey, nextKey] = [createNodeKey(), createNodeKey()]

const rootOf = async (signer: Signer, commonName: string, days: number, now = START): Promise<Certificate> =>
  await selfSignedRoot(signer, { ...systemPorts, now, commonName, lifetimeMs: days * DAY_MS })

const ROOTS = {
  old: await rootOf(oldKey, 'old', 400),
  next: await rootOf(nextKey, 'next', 400),
  // These two have the name and the key of the old root.
  expiresSoon: await rootOf(oldKey, 'old', 2),
  beginsLater: await rootOf(oldKey, 'old', 400, START + 3 * DAY_MS),
  // This one has only its name.
  stranger: await rootOf(createNodeKey(), 'old', 400),
}
const crossSigned = await crossSignRoot({
  ...systemPorts,
  root: ROOTS.next,
  issuer: ROOTS.old,
  signer: oldKey,
  now: START,
  lifetimeMs: 10 * DAY_MS,
  serial: new Uint8Array(20).fill(7),
})

async function issueNode(certificate: Certificate, signer: Signer, role: Role, issuers: readonly Certificate[] = []) {
  const privateKey = createNodeKey()
  const authority = await openAuthority({ certificate, signer }, systemPorts)
  const spiffeId = parseSpiffeId('spiffe://shop.example/db')
  const grant = { clusterId: CLUSTER_ID, nodeId: NODE_ID, role, spiffeId, lifetimeMs: 30 * DAY_MS }
  const chain = [await issueCertificate(authority, await createCsr(privateKey), grant, systemPorts), ...issuers]
  return { chain, privateKey, certificateChain: chain.map(({ pem }) => pem).join(''), trustBundle: ROOTS.old.pem }
}
type TestNode = Awaited<ReturnType<typeof issueNode>>

const serverNode = await issueNode(ROOTS.old, oldKey, 'manager')
const CLIENTS = {
  'the old root': await issueNode(ROOTS.old, oldKey, 'worker'),
  'a cross-signed root': await issueNode(ROOTS.next, nextKey, 'worker', [crossSigned]),
}

/** Returns the server's end of a new connection. */
async function connectAs(client: TestNode): Promise<TLSSocket> {
  const server = await listen(serverContextOptions(serverNode))
  const [socket] = await Promise.all([server.nextSocket(), dial(server.port, clientContextOptions(client))])
  return socket
}

const trustIn = (roots: readonly Certificate[]): PeerTrust => ({
  roots,
  clusterId: CLUSTER_ID,
  now: START,
  knownIssuers: () => [crossSigned],
})

const usually = <Value>(usual: Value, ...others: Value[]): fc.Arbitrary<Value> =>
  fc.oneof({ weight: 4, arbitrary: fc.constant(usual) }, { weight: 1, arbitrary: fc.constantFrom(...others) })

const steps = fc.record({
  rootNames: fc.shuffledSubarray(Object.keys(ROOTS) as (keyof typeof ROOTS)[], { maxLength: 3 }),
  list: fc.constantFrom('unchanged', 'changed in place', 'new', 'parsed again', 'cloned'),
  day: usually(0, -1, 5, 20, 40),
  clusterId: usually(CLUSTER_ID, parseClusterId('d'.repeat(25))),
  domain: usually<string | null>(null, 'shop.example', 'other.example'),
  isCrossSignedRevoked: usually(false, true),
})
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never

function nextRoots(roots: Certificate[], { list, rootNames }: Step): Certificate[] {
  const chosenRoots = rootNames.map((name) => ROOTS[name])
  if (list === 'new') return chosenRoots
  if (list === 'parsed again') return chosenRoots.map(({ der }) => parseCertificate(der))
  if (list === 'cloned') return structuredClone(chosenRoots)
  if (list === 'changed in place') roots.splice(0, roots.length, ...chosenRoots)
  return roots
}

function trustOf(roots: readonly Certificate[], step: Step): PeerTrust {
  return {
    ...trustIn(roots),
    now: START + step.day * DAY_MS,
    clusterId: step.clusterId,
    isRevokedIssuer: ({ serial }) => step.isCrossSignedRevoked && serial === crossSigned.serial,
    ...(step.domain !== null && { trustDomain: parseTrustDomain(step.domain) }),
  }
}

async function outcomeOf(verify: () => unknown): Promise<PeerIdentity | 'refused'> {
  try {
    return (await verify()) as PeerIdentity
  } catch (error) {
    // The codes may differ, because TLS adds its own root to the chain that `peerOf` sees.
    if (errorCodeOf(error)?.startsWith('PEER_') === true) return 'refused'
    throw error
  }
}

it.each(Object.entries(CLIENTS))(
  'peerOf agrees with verifyPeer after any calls, for a node of %s',
  async (_, client) => {
    const socket = await connectAs(client)
    const counts = { accepted: 0, refused: 0 }
    const agreesAtEachStep = async (sequence: readonly Step[]): Promise<void> => {
      let roots: Certificate[] = [ROOTS.old]
      for (const step of sequence) {
        roots = nextRoots(roots, step)
        const trust = trustOf(roots, step)
        const { knownIssuers: _knownIssuers, ...chainTrust } = trust
        const expected = await outcomeOf(async () => await verifyPeer(client.chain, { ...systemPorts, ...chainTrust }))
        expect(await outcomeOf(() => peerOf(socket, trust))).toEqual(expected)
        counts[expected === 'refused' ? 'refused' : 'accepted'] += 1
      }
    }
    await fc.assert(fc.property(fc.array(steps, { minLength: 12, maxLength: 12 }), agreesAtEachStep), {
      numRuns: 80,
    })
    expect(Math.min(counts.accepted, counts.refused)).toBeGreaterThan(50)
  },
)

describe('a connection that peerOf has verified', () => {
  const client = CLIENTS['the old root']

  function watchSignatureChecks() {
    const verify = vi.spyOn(systemVerifier, 'verify')
    onTestFinished(() => verify.mockRestore())
    return verify
  }

  it('needs no signature check while other roots come, go or expire', async () => {
    const [socket, verify] = [await connectAs(client), watchSignatureChecks()]
    const peer = peerOf(socket, trustIn([ROOTS.old, ROOTS.expiresSoon]))
    expect(verify).toHaveBeenCalledOnce()
    const sameRoot = parseCertificate(ROOTS.old.pem)
    for (const roots of [[ROOTS.next, sameRoot], [sameRoot]])
      expect(peerOf(socket, { ...trustIn(roots), now: START + 5 * DAY_MS })).toEqual(peer)
    expect(verify).toHaveBeenCalledOnce()
  })

  it('is accepted until the last millisecond of its certificate, and from the first one', async () => {
    const [socket, trust] = [await connectAs(client), trustIn([ROOTS.old])]
    const { notBefore, notAfter } = peerOf(socket, trust)!
    expect(() => peerOf(socket, { ...trust, now: notBefore - 1 })).toThrow()
    expect(() => peerOf(socket, { ...trust, now: notAfter + 1 })).toThrowCode('PEER_EXPIRED')
    for (const now of [notBefore, notAfter]) expect(peerOf(socket, { ...trust, now })?.nodeId).toBe(NODE_ID)
  })

  it('has a peer after its close while its root is trusted', async () => {
    const [socket, trust] = [await connectAs(client), trustIn([ROOTS.old])]
    const peer = peerOf(socket, trust)
    await once(socket.destroy(), 'close')
    expect(peerOf(socket, trust)).toEqual(peer)
    expect(peerOf(socket, trustIn([ROOTS.old, ROOTS.next]))).toEqual(peer)
    expect(() => peerOf(socket, trustIn([ROOTS.next]))).toThrowCode('PEER_DISCONNECTED')
  })

  it("is verified again by a host's own verifier, also after the same roots in another list", async () => {
    const socket = await connectAs(client)
    peerOf(socket, trustIn([ROOTS.old]))
    const strictTrust = { ...trustIn([ROOTS.old]), verifier: { verify: () => false } }
    expect(() => peerOf(socket, strictTrust)).toThrowCode('PEER_UNTRUSTED')
  })

  it("does not pass the result of a host's own verifier on to another call", async () => {
    const [socket, verify] = [await connectAs(client), watchSignatureChecks()]
    peerOf(socket, { ...trustIn([ROOTS.old]), verifier: { verify: () => true } })
    verify.mockReturnValue(false)
    expect(() => peerOf(socket, trustIn([ROOTS.old]))).toThrowCode('PEER_UNTRUSTED')
  })

  it("shares no fingerprint between a host's own digest and ours", async () => {
    const socket = await connectAs(client)
    const digest = { sha256: () => new Uint8Array(32) }
    const fingerprintWith = (ports: object) => peerOf(socket, { ...trustIn([ROOTS.old]), ...ports })?.fingerprint
    const ourFingerprint = fingerprintWith({})
    expect([fingerprintWith({ digest }), fingerprintWith({})]).toEqual(['0'.repeat(64), ourFingerprint])
  })

  it('is verified again if its path has an intermediate, and the host adds a root to the same list', async () => {
    const [socket, roots] = [await connectAs(CLIENTS['a cross-signed root']), [ROOTS.old]]
    peerOf(socket, trustIn(roots))
    const verify = watchSignatureChecks()
    roots.push(ROOTS.next)
    peerOf(socket, trustIn(roots))
    expect(verify.mock.lastCall?.[0]).toBe(ROOTS.next)
  })

  it('is verified again for other roots if its path has an intermediate', async () => {
    const socket = await connectAs(CLIENTS['a cross-signed root'])
    peerOf(socket, trustIn([ROOTS.old]))
    // A list of roots that has only the intermediate is no reason to skip the verification.
    const verify = watchSignatureChecks().mockReturnValue(false)
    for (const roots of [[ROOTS.old], [crossSigned]]) expect(() => peerOf(socket, trustIn(roots))).toThrow()
    expect(verify).toHaveBeenCalled()
  })
})
