import type { Clock } from '@leastwise/base'
import { asError, createSharedAbortController } from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { LRUCache } from '../bounded-cache.ts'
import { type CurrentTrustProvider, createConnectionTrustCheck } from '../tls/service-connections.ts'
import {
  createProofVerifier,
  type ProofClaims,
  parseProofChain,
  readProofJwtHeader,
  type VerifyProof,
} from './proof-format.ts'

type RootCertificates = readonly Certificate[]
type CertificateChain = readonly [Certificate, ...Certificate[]]

/** A node whose chain of certificates was verified. */
export interface VerifiedSigner {
  readonly peer: PeerIdentity
  readonly chain: CertificateChain
  readonly verifyProof: VerifyProof
  /** The roots under which the chain was verified. */
  readonly roots: RootCertificates
  /** The period in which all certificates of the chain are valid, in epoch milliseconds. */
  readonly from: number
  readonly to: number
}

/** The rules by which a manager or node decides whose proofs it accepts. */
export interface ProofSignerAcceptanceRules {
  readonly roots: CurrentTrustProvider<RootCertificates>
  /** Verifies a chain. The result is cached, so it must not depend on members or evictions. */
  readonly identify: (chain: CertificateChain, roots: RootCertificates) => PeerIdentity
  /**
   * Throws if the node or its certificate is no longer authorized. The result is never cached.
   *
   * @param madeAt - The creation time of the proof that is being verified. Null when a request that was accepted
   * earlier is checked again.
   */
  readonly judge: (signer: Pick<VerifiedSigner, 'chain' | 'peer'>, madeAt: number | null) => void
}

/** Verifies the signers of request proofs, and caches their certificate chains. */
export interface VerifiedSignerCache {
  /** Verifies the chain and the signature of a proof. */
  readonly verify: (proof: string) => { readonly signer: VerifiedSigner; readonly claims: ProofClaims }
  /** Verifies a chain whose key was proven in another way. */
  readonly verifyChain: (chain: CertificateChain) => VerifiedSigner
  /** Returns a signal that aborts when the signer's certificate is no longer authorized. */
  readonly signalOf: (signer: VerifiedSigner) => AbortSignal
  /** Aborts the signal of each certificate that is no longer authorized. */
  readonly recheck: () => void
}

/** The limit on the total characters of the cached certificate chains. It is enough for about 10,000 nodes. */
const MAX_CACHED_CHAIN_CHARS = 16 * 1024 * 1024

export function createVerifiedSignerCache(rules: ProofSignerAcceptanceRules, clock: Clock): VerifiedSignerCache {
  const cache = new LRUCache<string, VerifiedSigner>({
    maxSize: MAX_CACHED_CHAIN_CHARS,
    sizeCalculation: (_signer, header) => header.length,
  })
  /** One entry for each certificate whose abort signal the application has requested. */
  const watched = new Map<string, { readonly signal: AbortSignal; readonly recheck: () => void }>()

  const isCurrent = ({ roots, from, to }: VerifiedSigner, trusted: RootCertificates): boolean => {
    const now = clock.now()
    return roots === trusted && from <= now && now <= to
  }

  const identify = (chain: CertificateChain, roots: RootCertificates): VerifiedSigner => {
    const peer = rules.identify(chain, roots)
    const now = clock.now()
    // Only certificates that are valid now limit the period `from` to `to`. An expired root or cross-signed root was
    // not part of the verified path.
    const valid = [...chain, ...roots].filter(({ notBefore, notAfter }) => notBefore <= now && now <= notAfter)
    const from = Math.max(peer.notBefore, ...valid.map(({ notBefore }) => notBefore))
    const to = Math.min(peer.notAfter, ...valid.map(({ notAfter }) => notAfter))
    return { peer, chain, roots, from, to, verifyProof: createProofVerifier(chain[0]) }
  }

  const watch = (name: string, first: VerifiedSigner): AbortSignal => {
    const controller = createSharedAbortController()
    const { signal } = controller
    const verified = createConnectionTrustCheck(rules.roots)
    let signer = first
    const recheck = (): void => {
      try {
        rules.judge(signer, null)
        verified((roots) => {
          if (isCurrent(signer, roots)) return
          rules.identify(signer.chain, roots)
          signer = { ...signer, roots }
        })
      } catch (error) {
        watched.delete(name)
        controller.abort(asError(error))
      }
    }
    const abortAtExpiry = async (): Promise<void> => {
      // The loop ends when the signal aborts, because the sleep then rejects.
      for (;;) {
        recheck()
        await clock.sleep(Math.max(signer.peer.notAfter - clock.now(), 0) + 1, { signal })
      }
    }
    watched.set(name, { signal, recheck })
    abortAtExpiry().catch(() => undefined)
    return signal
  }

  return {
    verify: (proof) => {
      const header = readProofJwtHeader(proof)
      const roots = rules.roots.present()
      const known = cache.get(header)
      const signer = known !== undefined && isCurrent(known, roots) ? known : identify(parseProofChain(proof), roots)
      const claims = signer.verifyProof(proof)
      // A chain is cached only after the proof's signature was verified. Certificates are public, so anyone can send a
      // valid chain.
      if (signer !== known) cache.set(header, signer)
      return { signer, claims }
    },
    verifyChain: (chain) => identify(chain, rules.roots.present()),
    signalOf: (signer) => {
      const name = `${signer.peer.nodeId} ${signer.peer.serial}`
      return watched.get(name)?.signal ?? watch(name, signer)
    },
    recheck: () => {
      for (const { recheck } of [...watched.values()]) recheck()
    },
  }
}
