import { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { systemVerifier } from 'leastwise/identity/node'
import { verifyPeerSync } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../test/support/manual-clock.ts'
import { testCluster } from '../../../test/support/test-authority.ts'
import { ClusterError } from '../../packages/contract/src/errors.ts'
import { createProofSigner, hashContent } from '../../packages/peer/src/proofs/proof-format.ts'
import type { PeerOfOptions } from '../../packages/peer/src/proofs/proof-types.ts'
import { parseRequestUrl } from '../../packages/peer/src/proofs/proof-url.ts'
import { createRequestVerifier, type RequestVerifierOptions } from '../../packages/peer/src/proofs/request-verifier.ts'

const ORIGIN = 'https://app.example'
const { clusterId, issue, now, root } = await testCluster()
const node = await issue()
const roots = [root]

const createVerifier = (changes: Partial<RequestVerifierOptions> = {}) =>
  createRequestVerifier({
    origins: [ORIGIN],
    clock: manualClock(now),
    roots: { present: () => roots, formerRootsDrain: () => false },
    startedAt: async () => await Promise.resolve(now),
    announce: () => undefined,
    identify: (chain) => verifyPeerSync(chain, { roots, clusterId, now, verifier: systemVerifier }),
    judge: () => undefined,
    ...changes,
  })

const prove = (bodyDigest?: string, madeAt = now) => ({
  dpop: createProofSigner(node)({ method: 'POST', target: parseRequestUrl('test', ORIGIN), bodyDigest, now: madeAt }),
})
const post = (headers: Record<string, string>): Request => new Request(ORIGIN, { method: 'POST', headers })

/** Returns the id of the accepted node, or the code of the refusal. */
async function verdictOf(request: Request, options: PeerOfOptions = {}, verifier = createVerifier()): Promise<string> {
  let code = ''
  const peer = await verifier.peerOf(request, { ...options, onRefused: (refusal) => void (code = refusal.code) })
  return peer?.nodeId ?? code
}

describe('a request verifier', () => {
  it('refuses a request without a proof', async () => {
    expect(await verdictOf(post(prove()))).toBe(node.nodeId)
    expect(await verdictOf(post({}))).toBe('PROOF_MISSING')
  })

  it('refuses a passed body of one byte if the proof covers no body', async () => {
    expect(await verdictOf(post(prove()), { body: '' })).toBe(node.nodeId)
    expect(await verdictOf(post(prove()), { body: 'a' })).toBe('PROOF_MISMATCH')
  })

  it('refuses another body than the one that the proof covers', async () => {
    expect(await verdictOf(post(prove(hashContent('a'))), { body: 'a' })).toBe(node.nodeId)
    expect(await verdictOf(post(prove(hashContent('a'))), { body: 'b' })).toBe('PROOF_MISMATCH')
  })

  it('applies maxUploadAgeMs to a request that an earlier call has accepted', async () => {
    const [request, verifier] = [post(prove()), createVerifier({ clock: manualClock(now + 120_000) })]
    expect(await verdictOf(request, {}, verifier)).toBe(node.nodeId)
    expect(await verdictOf(request, { maxUploadAgeMs: 119_999 }, verifier)).toBe('PROOF_EXPIRED')
    expect(await verdictOf(request, { maxUploadAgeMs: 120_000 }, verifier)).toBe(node.nodeId)
  })

  it('refuses a proof that is dated ahead if the clock steps far back while the request waits', async () => {
    const verdictAfterStep = async (stepMs: number): Promise<string> => {
      const steps = [stepMs]
      let time = now
      const sleep = async (ms: number): Promise<void> => {
        time += ms + (steps.pop() ?? 0)
        await Promise.resolve()
      }
      return await verdictOf(
        post(prove(undefined, now + 1000)),
        {},
        createVerifier({ clock: { now: () => time, sleep } }),
      )
    }
    expect(await verdictAfterStep(-1000)).toBe(node.nodeId)
    expect(await verdictAfterStep(-60_000)).toBe('PROOF_EXPIRED')
  })

  it('applies its rules for signers to a chain from a TLS handshake, at the time of the handshake', () => {
    const { peerOfChain } = createVerifier({
      judge: (_signer, shownAt) => {
        if (shownAt !== now) throw new ClusterError('PROOF_EXPIRED', 'the handshake is too old')
      },
    })
    expect(peerOfChain([node.certificate], now).nodeId).toBe(node.nodeId)
    expect(() => peerOfChain([node.certificate], now - 1)).toThrowCode('PROOF_EXPIRED')
  })
})

describe('a closed request verifier', () => {
  const receive = (socket: Socket): IncomingMessage =>
    Object.assign(new IncomingMessage(socket), { method: 'POST', url: '/', headers: prove() })
  const peerOf = async (request: IncomingMessage | Request) => {
    const verifier = createVerifier()
    verifier.end(new ClusterError('NODE_CLOSED', 'the node is closed'))
    return await verifier.peerOf(request)
  }

  it('returns null for a request of node:http on a socket', async () => {
    expect(await peerOf(receive(new Socket()))).toBeNull()
  })

  it.each([
    ['an injected request without a real socket', () => receive(new PassThrough() as unknown as Socket)],
    ['a request of fetch that exposes its socket', () => Object.assign(post(prove()), { socket: new Socket() })],
  ])('throws an error with the status 503 for %s', async (_, request) => {
    await expect(peerOf(request())).rejects.toMatchObject({ code: 'PROOF_CHECK_UNAVAILABLE', statusCode: 503 })
  })
})
