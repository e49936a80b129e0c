import { copyData, toNumber } from '@leastwise/base'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { FoundedAuthority } from './founded.ts'
import type { AuthorityRoot } from './rotation-state.ts'

/**
 * Returns the trust bundle for the cluster's members in PEM: the current root, and during a rotation also the new root.
 */
export function trustBundleOf(state: FoundedAuthority): string {
  const { target } = state.rotation ?? { target: null }
  return state.roots[0].certificate + (target?.root.certificate ?? '')
}

/**
 * Returns the trust bundles that joining nodes may get. A join token contains the digest of one of them. The bundle for
 * new tokens comes first.
 *
 * During a rotation, this is only the old root, because chains from both roots verify against it. After all nodes have
 * renewed, it is the new root. The old root follows as a second bundle for as long as its join tokens are valid.
 */
export function joinBundlesOf(state: FoundedAuthority, now: number): readonly [string, ...string[]] {
  const { rotation, roots, bridges } = state
  const gone = bridges[0]
  const overlaps = rotation?.phase === 'finishing' && rotation.tokensUntil !== null && now < rotation.tokensUntil
  return gone === undefined || !overlaps ? [roots[0].certificate] : [roots[0].certificate, gone.certificate]
}

/**
 * How long {@link joinBundleAt} serves one bundle before it switches to the other, in milliseconds. A standard Docker
 * engine tries five times, 2 seconds apart, so it gets each bundle at least once.
 */
export const JOIN_BUNDLE_TURN_MS = 3_000

/**
 * Returns the bundle that nodes without an identity get at `now`. The manager does not learn such a node's token before
 * the node has the right bundle. So if two bundles are valid, they alternate, in the same way on every manager. A node
 * whose digest does not match asks again.
 */
export function joinBundleAt(state: FoundedAuthority, now: number): string {
  const bundles = joinBundlesOf(state, now)
  return bundles[Math.floor(now / JOIN_BUNDLE_TURN_MS) % bundles.length] ?? bundles[0]
}

/**
 * Returns the roots in the order in which {@link observePresented} must try them: the new root, any abandoned roots,
 * and the current root. The current root comes last, because chains from the other roots also verify against it through
 * cross-signing.
 */
export function rotationRootsOf({ rotation, roots }: FoundedAuthority): readonly Certificate[] {
  const target = rotation?.target ? [rotation.target.root.certificate] : []
  return [...target, ...(rotation?.givenUp ?? []), roots[0].certificate].map((pem) => parseCertificate(pem))
}

/**
 * Returns the intermediates and cross-signed roots of a cluster. A server needs them as `knownIssuers` if TLS gives it
 * only the client's own certificate.
 */
export function issuersOf({ roots, rotation, bridges }: FoundedAuthority): readonly Certificate[] {
  const target = rotation?.target ?? null
  return [
    ...(roots[0].intermediates ?? []),
    ...(target === null ? [] : [...(target.root.intermediates ?? []), target.crossSigned]),
    ...bridges.map(({ crossSigned }) => crossSigned),
  ].map((pem) => parseCertificate(pem))
}

/**
 * The CA certificate that currently issues, with its key and chain. Pass them to {@link openAuthority}, with a signer
 * for the key.
 */
export interface IssuingParts {
  readonly certificate: Certificate
  /** The private key in PKCS #8 DER. `null` if the key is stored elsewhere, such as in an HSM. */
  readonly privateKey: Uint8Array | null
  /**
   * The certificates that a node presents after its own, starting with its issuer. With them, every node of the cluster
   * can verify the chain, whichever root it trusts.
   */
  readonly intermediates: readonly Certificate[]
  /** Identifies this issuer and chain. Do not record a certificate that was signed while the id was different. */
  readonly issuerId: string
}

const lasting = new WeakMap<FoundedAuthority, IssuingParts>()

/**
 * Returns the CA certificate and key that issue at the time `now`, and the chain that nodes present with the issued
 * certificates.
 */
export function issuingPartsOf(state: FoundedAuthority, now: number): IssuingParts {
  // The result depends on the time only if there are bridges, which expire. Otherwise it is cached.
  if (state.bridges.length > 0) return copyData(readIssuingParts(state, toNumber('now', now)))
  const parts = lasting.get(state) ?? readIssuingParts(state, now)
  lasting.set(state, parts)
  return copyData(parts)
}

function readIssuingParts(state: FoundedAuthority, now: number): IssuingParts {
  const target = state.rotation?.phase === 'reissuing' ? state.rotation.target : null
  const root: AuthorityRoot = target?.root ?? state.roots[0]
  const rootIntermediates = (root.intermediates ?? []).map((pem) => parseCertificate(pem))
  const crossed = [
    ...(target === null ? [] : [target.crossSigned]),
    ...state.bridges.filter(({ until }) => until > now).map(({ crossSigned }) => crossSigned),
  ].map((pem) => parseCertificate(pem))
  const intermediates = [...rootIntermediates, ...crossed]
  return {
    certificate: rootIntermediates[0] ?? parseCertificate(root.certificate),
    privateKey: root.privateKey,
    intermediates,
    issuerId: [root.certificate, ...intermediates.map(({ pem }) => pem)].join(''),
  }
}
