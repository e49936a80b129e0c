// Holds the certificate that this process shows in new TLS connections. A renewal replaces it, and raises a counter,
// the generation. By that counter, `hot-tls.ts` finds the connections that still use a former certificate.

import { X509Certificate } from 'node:crypto'
import { createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { hideKeyOfContext } from '../connections/private-fields.ts'
import { pemForTls } from '../options/given-identity.ts'
import { hiddenKey } from '../options/hidden-key.ts'
import { withSettings } from '../options/stock-settings.ts'
import { secureContextOptions, type TlsIdentity } from '../options/tls-options.ts'
import { type ManagerTrust, managerCheck } from '../peers/manager-check.ts'

/** The assumed upper limit for the duration of a handshake. By default, servers abort one after two minutes. */
const LONGEST_HANDSHAKE_MS = 600_000

/** A leaf certificate that this process presents. */
export interface Leaf {
  readonly fingerprint: string
  /** Epoch milliseconds. */
  readonly notAfter: number
}

const leafOf = ({ fingerprint256, validTo }: X509Certificate): Leaf => ({
  fingerprint: fingerprint256,
  notAfter: Date.parse(validTo),
})

/** The identity that new connections present, and what TLS needs of it. */
export interface PresentedIdentity {
  readonly identity: TlsIdentity
  /** The number of updates so far. */
  readonly generation: number
  readonly context: SecureContextOptions
  /** Checks that a server is a manager. */
  readonly check: ReturnType<typeof managerCheck>
  readonly leaf: Leaf
  /** The first generation with the current leaf. A change of only the roots also starts a new generation. */
  readonly leafSince: number
  /** Returns the leaf that a server has presented on a new connection. */
  readonly leafShownOn: (socket: TLSSocket) => Leaf
  /** Returns the context for a client connection with these settings. */
  readonly contextFor: (settings: SecureContextOptions) => SecureContext
  readonly update: (next: TlsIdentity) => void
}

/**
 * Converts the certificates to canonical PEM, as `secureContextOptions` does for TLS. So the check of a server uses the
 * same certificates as TLS, also if a file has other line ends or is indented.
 */
const withTidyPem = ({ privateKey, certificateChain, trustBundle }: TlsIdentity): TlsIdentity => ({
  privateKey,
  certificateChain: pemForTls(certificateChain),
  trustBundle: pemForTls(trustBundle),
})

const ONE_CERTIFICATE = /^-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n$/

/**
 * Appends the only root to a lone leaf of it. OpenSSL would send that root anyway, but it verifies the leaf in each
 * handshake to find it.
 */
export function withRoot(context: SecureContextOptions): SecureContextOptions {
  const leaf = String(context.cert)
  const root = String(context.ca)
  if (!ONE_CERTIFICATE.test(leaf) || !ONE_CERTIFICATE.test(root) || leaf === root) return context
  try {
    return new X509Certificate(leaf).checkIssued(new X509Certificate(root))
      ? { ...context, cert: leaf + root }
      : context
  } catch {
    // TLS skips a root that it cannot read.
    return context
  }
}

export function presentIdentity(identity: TlsIdentity, managers: ManagerTrust): PresentedIdentity {
  let currentIdentity = identity
  let context = secureContextOptions(identity)
  let check = managerCheck(withTidyPem(identity), managers)
  // One context is shared by all connections, because creating it takes as long as half a handshake.
  let sharedContext: SecureContext | null = null
  let generation = 0
  let changedAt = -Infinity
  let leaf = leafOf(new X509Certificate(pemForTls(identity.certificateChain)))
  let leafSince = 0

  return {
    get identity() {
      return currentIdentity
    },
    get generation() {
      return generation
    },
    get context() {
      // The application may wipe the key in its options, so each caller gets a copy.
      return { ...context, key: hiddenKey((context.key as Buffer).toString()) }
    },
    get check() {
      return check
    },
    get leaf() {
      return leaf
    },
    get leafSince() {
      return leafSince
    },
    // The handshake may have begun with the previous identity, so the presented certificate is read. That is slow, and is
    // done only shortly after a change.
    leafShownOn: (socket) => {
      const isLongAfterChange = performance.now() - changedAt > LONGEST_HANDSHAKE_MS
      if (isLongAfterChange) return leaf
      const shownCertificate = socket.getX509Certificate()
      return shownCertificate === undefined ? leaf : leafOf(shownCertificate)
    },
    contextFor: (settings) => {
      const hasOwnSettings = Object.keys(settings).length > 0
      if (hasOwnSettings) return hideKeyOfContext(createSecureContext(withSettings(context, settings)))
      sharedContext ??= hideKeyOfContext(createSecureContext(withSettings(context, {})))
      return sharedContext
    },
    update: (nextIdentity) => {
      // This comes first, because it throws for an identity that TLS refuses. Nothing has changed then.
      context = secureContextOptions(nextIdentity)
      check = managerCheck(withTidyPem(nextIdentity), managers)
      currentIdentity = nextIdentity
      sharedContext = null
      generation += 1
      const formerLeaf = leaf
      leaf = leafOf(new X509Certificate(pemForTls(nextIdentity.certificateChain)))
      if (leaf.fingerprint !== formerLeaf.fingerprint) leafSince = generation
      changedAt = performance.now()
    },
  }
}
