import {
  type Csr,
  formatCertificateChain,
  type IssuingParts,
  issuingPartsOf,
  localAuthority,
  MIN_LIFETIME_MS,
  nodeOf,
  parseClusterId,
  parseCsr,
  type SigningAuthority,
} from '@leastwise/identity'
import { systemClock } from '@leastwise/identity/node'
import { codeOf } from '../../../errors.ts'
import type { Issuing, OwnIssuer } from '../../ports/issuing.ts'
import type { Needs } from '../../ports/parts.ts'
import type { RootSigner } from '../../ports/root-signer.ts'
import { founded } from '../../state/founded-cluster.ts'
import { mayGiveIdsOf, spiffeIdOfNode } from '../../state/parts/trust-domain.ts'
import { revokedIssuers } from '../../state/revoked-issuers.ts'
import { rootAtHand, system } from '../root/root-at-hand.ts'
import { fingerprintOf } from './fingerprint.ts'
import { createRetryQueue, type Refusal } from './retry-queue.ts'
import { unsignedIn } from './unsigned.ts'

/** What issuing needs to hand. */
export interface IssuingOptions extends Needs<'now' | 'store'>, Partial<Needs<'sleep'>> {
  /** Where the key of the root is when the log has none. */
  readonly outside: RootSigner | null
  /** The intermediate that workers get their certificates from; null to sign for them as for managers, with the root. */
  readonly own?: OwnIssuer | null
  readonly signal: AbortSignal
  /** Told of each request that is put off. */
  readonly onPutOff?: (refusal: Refusal) => void
}

// A slow moment counts for some certificates to come.
const LATENCY_DECAY = 0.9

/** Whoever signs now: the key in the log, or the one who keeps it. */
const openIssuer = async (parts: IssuingParts, outside: RootSigner | null): Promise<SigningAuthority> =>
  parts.privateKey === null && outside?.ca
    ? // What it signs is judged by the root itself. The bridge follows it for nodes that were away when the rotation began, and trust nothing but the root before.
      { ...outside.ca(parts.certificate), intermediates: parts.intermediates }
    : localAuthority(await rootAtHand(parts, outside), system)

export function createIssuing(options: IssuingOptions): Issuing {
  const { store, now, outside, own = null, signal, onPutOff = () => undefined, sleep = systemClock.sleep } = options
  let signing: { readonly issuerId: string; readonly open: Promise<SigningAuthority> } | null = null
  let issueLatencyMs = 0
  const openOnce = async (parts: IssuingParts): Promise<SigningAuthority> => {
    const { issuerId } = parts
    if (signing?.issuerId !== issuerId) signing = { issuerId, open: openIssuer(parts, outside) }
    return await signing.open
  }

  const issueNow = async (nodeId: string, request?: Csr): Promise<void> => {
    const state = store.state()
    const node = nodeOf(state.membership, nodeId)
    if (node === null || (node.status !== 'pending' && node.status !== 'renew')) return
    const { clusterId, lifetimeMs } = founded(state)
    const began = performance.now()
    const issuer = issuingPartsOf(founded(state), now())
    const { csr, role, roleEpoch, zone } = node
    // Managers come from the root alone.
    const authority = own !== null && role === 'worker' ? await own.authority(issuer) : await openOnce(issuer)
    const at = now()
    // Whatever the operator has set, and however old the root is: nobody lives longer than who vouches for him. A root that has ended vouches for none.
    const above = [issuer.certificate, ...authority.intermediates.filter(({ notAfter }) => notAfter > at)]
    const endsAt = Math.min(...above.map(({ notAfter }) => notAfter))
    const grantedMs = Math.max(MIN_LIFETIME_MS, Math.min(lifetimeMs, endsAt - at))
    const grant = {
      ...{ nodeId: node.nodeId, role, clusterId: parseClusterId(clusterId), lifetimeMs: grantedMs },
      ...(zone === undefined ? {} : { zone }),
    }
    const { spiffe } = state
    // An intermediate from before the cluster became a trust domain gives no IDs; the next one, which is asked for already, does.
    const named = spiffe !== null && authority.intermediates.every((issuer) => mayGiveIdsOf(spiffe, issuer))
    const certificate = await authority.issue(
      request?.pem === csr ? request : parseCsr(csr),
      named ? { ...grant, spiffeId: spiffeIdOfNode(spiffe, node.nodeId) } : grant,
      { now: at, signal },
    )
    await store.commit((latest) => {
      // A newer request may have come meanwhile, or another role; then this certificate answers nothing and is dropped.
      const current = nodeOf(latest.membership, nodeId)
      if (current?.csr !== csr || current.roleEpoch !== roleEpoch || current.certificate !== null) return []
      // Nor may a certificate of yesterday's root be handed out once another one issues.
      if (issuingPartsOf(founded(latest), now()).issuerId !== issuer.issuerId) return []
      // Or below an intermediate that was withdrawn in between.
      if (authority.intermediates.some(revokedIssuers(() => latest, now))) return []
      const { serial, notAfter } = certificate
      const pem = formatCertificateChain([certificate, ...authority.intermediates])
      const fingerprint = fingerprintOf(certificate)
      const record = {
        nodeId: node.nodeId,
        csr,
        certificate: pem,
        serial,
        notAfter,
        roleEpoch,
        fingerprint,
        now: now(),
      }
      return [{ part: 'membership', command: { type: 'record-certificate', ...record }, now: now() }]
    })
    issueLatencyMs = Math.max(performance.now() - began, issueLatencyMs * LATENCY_DECAY)
    // The root or the role changed while this was signed: once more, under what holds now.
    await issueNow(nodeId)
  }

  /** What takes a key that is elsewhere is left to whoever has it, and sees the request in the log. */
  const issueOrLeave = async (nodeId: string, request?: Csr): Promise<void> => {
    try {
      await issueNow(nodeId, request)
    } catch (error) {
      if (codeOf(error) !== 'ROOT_KEY_OUTSIDE') throw error
    }
  }
  const waiting = createRetryQueue({ issueNow: issueOrLeave, sleep, onPutOff })
  return {
    issueNow,
    issueOrRetry: async (nodeId, request) => {
      try {
        await issueOrLeave(nodeId, request)
      } catch (error) {
        if (waiting.add(nodeId, error)?.retryable !== true) throw error
      }
    },
    load: () => ({ issueLatencyMs, queueDepth: unsignedIn(store).length }),
    issueAll: waiting.all,
    putOff: waiting.state,
    run: waiting.run,
  }
}
