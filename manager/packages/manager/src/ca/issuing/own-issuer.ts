import { createSerialQueue } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { ClusterError, errorCodeOf } from '@leastwise/contract'
import type { SigningAuthority } from '@leastwise/external/ca/signing-authority.ts'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { createCsr } from '@leastwise/identity/certificate/csr.ts'
import { MIN_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node/signer.ts'
import { listedIssuers, viewOf } from '@leastwise/membership/eviction/eviction-view.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { type IssuingParts, issuingPartsOf } from '@leastwise/membership/rotation/bundles.ts'
import type { ManagerKeys } from '../../keys/manager-keys.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ManagerIssuer } from '../../ports/issuing.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { requestRenewalOfIssuedCertificates, withdrawIntermediates } from '../../state/nodes/withdraw-intermediates.ts'
import { allowsSpiffeIdsOf } from '../../state/parts/trust-domain.ts'
import {
  decodeIssuer,
  encodeIssuer,
  ISSUER_ENTRY_NAME,
  type KeyWithCertificate,
  namesCertificateAsIssuer,
  openIntermediate,
  type StoredIssuer,
  toSigningAuthority,
} from './issuer-key.ts'
import { ISSUER_REQUEST_LIFETIME_MS, signIssuerRequest } from './issuer-request.ts'

export interface ManagerIssuerOptions
  extends Pick<ManagerComponents, 'announce' | 'nodeId' | 'now' | 'store'>,
    Partial<Pick<ManagerComponents, 'sleep'>> {
  readonly keys: Pick<ManagerKeys, 'identity' | 'saveSealed' | 'sealed'>
}

const POLL_INTERVAL_MS = 250
/** The pause after a failed write to the log or the key file. */
const RETRY_PAUSE_MS = 2_000
/**
 * A pending request is sent again after this time. This is long before the request expires, because the clocks of
 * managers may differ.
 */
const RESEND_REQUEST_AFTER_MS = ISSUER_REQUEST_LIFETIME_MS / 2

const intermediateMissingError = (): ClusterError =>
  new ClusterError(
    'INTERMEDIATE_MISSING',
    'this manager has no intermediate to issue from yet; a manager that has the key of the root signs one for it',
  )

/**
 * Returns the time at which an intermediate is renewed, which is halfway through its lifetime. A manager with the root
 * key can then sign the next intermediate during the second half of the lifetime.
 */
const renewalTimeOf = ({ notBefore, notAfter }: Certificate): number => (notBefore + notAfter) / 2

export function createManagerIssuer(options: ManagerIssuerOptions): ManagerIssuer {
  const { nodeId, store, keys, now, sleep = systemClock.sleep, announce } = options
  let kept: StoredIssuer = decodeIssuer(keys.sealed(ISSUER_ENTRY_NAME))
  let opened: {
    readonly of: KeyWithCertificate
    readonly issuerId: string
    readonly by: Promise<SigningAuthority>
  } | null = null
  const inTurn = createSerialQueue()

  const keep = async (next: StoredIssuer): Promise<void> => {
    await keys.saveSealed(ISSUER_ENTRY_NAME, encodeIssuer(next))
    kept = next
  }
  const isRevoked = listedIssuers({ readView: () => viewOf(store.state().evictions), now })
  /**
   * Returns the current intermediate if it is usable. A usable intermediate is valid for at least another hour, and the
   * cluster accepts the certificates that it issues.
   */
  const usable = ({ certificate: root }: IssuingParts): KeyWithCertificate | null => {
    const { current } = kept
    const certificate = current === null ? null : parseCertificate(current.certificate)
    return certificate !== null &&
      namesCertificateAsIssuer(certificate, root) &&
      certificate.notAfter - now() > MIN_LIFETIME_MS &&
      !isRevoked(certificate)
      ? current
      : null
  }

  /** Starts using the new intermediate certificate, if the log has one for this manager's pending request. */
  const take = async (parts: IssuingParts): Promise<void> => {
    const { pending } = kept
    const answer = store
      .state()
      .issuers.get(nodeId)
      ?.issued.find(({ csr }) => csr === pending?.csr)
    if (pending === null || answer === undefined) return
    const current = { privateKey: pending.privateKey, certificate: answer.certificate }
    let certificate: Certificate
    try {
      certificate = parseCertificate(answer.certificate)
      await openIntermediate(current, parts)
    } catch (error) {
      // The new intermediate is unusable: a root rotation began during the signing, or the certificate in the log is
      // invalid. The pending key is discarded, so the next request uses a new key.
      await keep({ ...kept, pending: null })
      throw error
    }
    await keep({ ...kept, current, pending: null })
    announce({ event: 'intermediate', serial: certificate.serial, notAfter: certificate.notAfter })
  }

  const ask = async (): Promise<void> => {
    const asked = store.state().issuers.get(nodeId)?.pending ?? null
    const isAsking = kept.pending !== null && asked?.csr === kept.pending.csr
    // A request must be sent again after this manager's certificate has changed, because the request's signature is
    // then no longer accepted.
    const isProven = (asked?.proof.chain ?? '') === keys.identity().certificateChain
    if (isAsking && isProven && now() - asked.at < RESEND_REQUEST_AFTER_MS) return
    // The key is saved before the request is sent, since the answer is useless without the key.
    if (kept.pending === null) {
      const key = createNodeKey()
      await keep({ ...kept, pending: { privateKey: exportPrivateKey(key), csr: (await createCsr(key)).pem } })
    }
    const { csr } = kept.pending ?? { csr: '' }
    const at = now()
    await store.commit((state) => {
      // No request is written if this manager was demoted meanwhile. The request would never be answered or removed.
      if (nodeOf(state.membership, nodeId)?.role !== 'manager') return []
      const { clusterId } = requireFoundedAuthority(state)
      const proof = signIssuerRequest({ clusterId, nodeId, csr, at }, keys.identity())
      return [{ part: 'issuers', command: { type: 'request', managerId: nodeId, csr, proof, now: at } }]
    })
  }

  const isDue = (certificate: Certificate): boolean => {
    const { spiffe } = store.state()
    return now() >= renewalTimeOf(certificate) || (spiffe !== null && !allowsSpiffeIdsOf(spiffe, certificate))
  }
  const inUse = (): string | null => (kept.current === null ? null : parseCertificate(kept.current.certificate).serial)
  /**
   * Revokes an intermediate whose key was exposed, and all certificates that this intermediate has issued. The
   * revocation waits until another intermediate is in use.
   */
  const endExposed = async (): Promise<void> => {
    const serial = inUse()
    if (kept.exposed === null || serial === null || serial === kept.exposed) return
    await requestRenewalOfIssuedCertificates(store, nodeId, now(), serial)
    await store.commit((state) => withdrawIntermediates(state, nodeId, now(), serial))
    await keep({ ...kept, exposed: null })
  }
  const step = async (): Promise<void> => {
    const parts = issuingPartsOf(requireFoundedAuthority(store.state()), now())
    await take(parts)
    await endExposed()
    const current = usable(parts)
    if (current === null || kept.exposed !== null || isDue(parseCertificate(current.certificate))) await ask()
  }

  return {
    authority: async (parts) => {
      const current = usable(parts)
      if (current === null) throw intermediateMissingError()
      if (opened?.of !== current || opened.issuerId !== parts.issuerId)
        opened = {
          of: current,
          issuerId: parts.issuerId,
          by: openIntermediate(current, parts).then(toSigningAuthority),
        }
      return await opened.by
    },
    expose: async () => {
      await inTurn(async () => {
        // The key of a pending request is discarded too. That key was stored in the same file as the exposed key, so it
        // is also exposed.
        await keep({ current: kept.current, pending: null, exposed: kept.exposed ?? inUse() })
      })
    },
    run: async (signal) => {
      while (!signal.aborted) {
        let pauseMs = POLL_INTERVAL_MS
        try {
          await inTurn(step)
        } catch (error) {
          pauseMs = RETRY_PAUSE_MS
          announce({ event: 'intermediate-delayed', code: errorCodeOf(error) ?? 'INTERNAL' })
        }
        await sleep(pauseMs, { signal }).catch(() => undefined)
      }
    },
  }
}
