import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { type CaAnswer, ClusterError, listIssuers, readBundle, readCa, signCrl } from '@leastwise/contract'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { formatSpiffeBundle } from '@leastwise/identity/services/federation/bundle.ts'
import { createCrl } from '@leastwise/membership/eviction/crl-from-evictions.ts'
import { trustBundleOf } from '@leastwise/membership/rotation/bundles.ts'
import { trustDigestOf } from '@leastwise/tokens/trust-digest.ts'
import { openCurrentIssuer } from '../../ca/root/local-issuer.ts'
import { currentRootCertificate, requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { listTaskKeySets } from '../../state/parts/identity/task-keys.ts'
import { listActiveIssuers } from '../../state/parts/issuer-list.ts'
import { lastRestoreTimeOf } from '../../state/restores/last-restore.ts'
import { listJwks } from '../../tasks/identities/discovery.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerUnpagedList } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'

/** How often clients should fetch the trust bundle again. This is the default of the SPIFFE standard. */
const BUNDLE_REFRESH_HINT_MS = 300_000
/** The default validity of a CRL is one day. Clients fetch a new CRL every few hours. */
const DEFAULT_CRL_LIFETIME_MS = 86_400_000
/**
 * The longest validity of a CRL. A CRL that is older than this gives no protection, and X.509 dates end with the year
 * 9999.
 */
const MAX_CRL_LIFETIME_MS = 3_650 * DEFAULT_CRL_LIFETIME_MS
/**
 * The issue time of a CRL is set this far in the past, so that a client whose clock is slightly behind accepts the CRL.
 */
const CRL_BACKDATE_MS = 300_000

/** The number of each manager's last CRL. */
const lastCrlNumbers = new WeakMap<OperationContext['engine'], number>()

/** Creates the operations that describe the CA, and that serve the trust bundle and the CRL to other software. */
export function createCaHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, keys, issuing, externalCa, rootSigner, intermediate, now } = context
  return [
    defineHandler(readCa, (): CaAnswer => {
      const state = store.state()
      const { clusterId, lifetimeMs, roots } = requireFoundedAuthority(state)
      const root = currentRootCertificate(state)
      const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
      return {
        clusterId,
        subject: root.subject.attributes
          .map(({ type, value }) => `${type === '2.5.4.3' ? 'CN' : type}=${value}`)
          .join(','),
        fingerprint: hex(systemDigest.sha256(root.der)),
        trustDigest: hex(trustDigestOf(new TextEncoder().encode(roots[0].certificate), systemDigest)),
        notBefore: root.notBefore,
        notAfter: root.notAfter,
        nodeCertificateLifetimeMs: lifetimeMs,
        autolock: keys.locked(),
        rootKey: roots[0].privateKey !== null ? 'log' : (rootSigner?.kind ?? 'elsewhere'),
        issueFrom: intermediate === null ? 'root' : 'intermediate',
        externalCa:
          externalCa === null || roots[0].privateKey !== null
            ? null
            : { addresses: externalCa.urls, putOff: issuing.putOff() },
        certificate: roots[0].certificate,
      }
    }),
    defineHandler(listIssuers, (input) =>
      answerUnpagedList(
        input,
        listActiveIssuers(store.state().issuers).map(({ managerId, issued, pending }) => ({
          manager: managerId,
          serial: issued.at(-1)?.serial ?? null,
          notAfter: issued.at(-1)?.notAfter ?? null,
          askedAt: pending?.at ?? null,
        })),
      ),
    ),
    defineHandler(readBundle, () => {
      const { spiffe, taskKeys } = store.state()
      if (spiffe === null)
        throw new ClusterError(
          'NOT_FOUND',
          'this cluster has no SPIFFE trust domain; start its managers with --spiffe-trust-domain DOMAIN',
        )
      const authority = requireFoundedAuthority(store.state())
      const { roots } = parseTrustBundle(trustBundleOf(authority))
      // `aims` counts the target roots of all rotations. Each target root leads to two bundles: one with both roots
      // during the rotation, and one with a single root afterwards. So `aims` is doubled, and different bundles never
      // share a sequence number. A restore sets these counters back, so the time of the last restore is added.
      const changes = 2 * authority.aims + (authority.rotation?.target ? 0 : 1) + taskKeys.sequence
      const sequence = lastRestoreTimeOf(store.state()) + changes
      const ofTasks = listTaskKeySets(taskKeys.ring).map(({ caCertificate }) => parseCertificate(caCertificate))
      const bundle = formatSpiffeBundle(
        { sequence: BigInt(sequence), refreshHintMs: BUNDLE_REFRESH_HINT_MS, roots: [...roots, ...ofTasks] },
        listJwks({ taskKeys }, 'jwt-svid'),
      )
      return { trustDomain: spiffe, sequence, bundle }
    }),
    defineHandler(signCrl, async ({ lifetimeMs: lifeMs = DEFAULT_CRL_LIFETIME_MS }) => {
      if (lifeMs === 0 || lifeMs > MAX_CRL_LIFETIME_MS)
        throw new ClusterError('USAGE', 'a CRL has to be valid for more than 0 s and at most ten years')
      const state = store.state()
      const authority = await openCurrentIssuer(
        requireFoundedAuthority(state),
        rootSigner,
        ', which makes its lists itself; node evictions says what belongs on them',
      )
      const [thisUpdate, nextUpdate] = [now() - CRL_BACKDATE_MS, now() + lifeMs]
      // Each CRL gets a unique number (RFC 5280 section 5.2.3), even if two CRLs are issued in one millisecond with no
      // eviction between them.
      const number = Math.max(thisUpdate, (lastCrlNumbers.get(context.engine) ?? 0) + 1)
      lastCrlNumbers.set(context.engine, number)
      const crl = await createCrl(authority, state.evictions, { number, thisUpdate, nextUpdate })
      return { pem: crl.pem, number, entries: crl.entries, nextUpdate }
    }),
  ]
}
