import { setTimeout as pause } from 'node:timers/promises'
import { errorCodeOf } from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import type { Authority } from '@leastwise/identity/issuing/authority.ts'
import { longestLifetimeMs } from '@leastwise/identity/issuing/issue-node.ts'
import { DEFAULT_INTERMEDIATE_LIFETIME_MS } from '@leastwise/membership/intermediate/intermediate-grant.ts'
import { issueIntermediate } from '@leastwise/membership/intermediate/issue-intermediate.ts'
import { unsignedNodes } from '@leastwise/membership/membership/membership-state.ts'
import { issuingPartsOf } from '@leastwise/membership/rotation/bundles.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { type IssuerRecord, MAX_LIVE_INTERMEDIATES } from '../../state/parts/issuer-list.ts'
import type { ClusterTrustDomain } from '../../state/parts/trust-domain.ts'
import { canSignWithIssuingKey, openLocalIssuer, systemCrypto } from '../root/local-issuer.ts'
import { verifyRequestingManager } from './issuer-request.ts'

export type SignManagerRequestsOptions = Pick<
  ManagerComponents,
  'announce' | 'issuing' | 'rootSigner' | 'now' | 'store'
> &
  Partial<Pick<ManagerComponents, 'sleep'>>

const POLL_INTERVAL_MS = 250
/** Sleeps without keeping the process alive. The manager's listening sockets already keep the process alive. */
const sleepWithUnrefTimer: NonNullable<SignManagerRequestsOptions['sleep']> = async (ms, { signal }) => {
  await pause(ms, undefined, { signal, ref: false })
}
/** The pause after a failure, for example while the hardware token does not answer. */
const RETRY_PAUSE_MS = 5_000

/** Issues the requested intermediate to the manager that has proved its identity. */
async function signIntermediate(
  root: Authority,
  csr: string,
  {
    manager,
    spiffe,
    now,
  }: { readonly manager: Certificate; readonly spiffe: ClusterTrustDomain; readonly now: number },
): Promise<Certificate> {
  const lifetimeMs = Math.min(DEFAULT_INTERMEDIATE_LIFETIME_MS, longestLifetimeMs(root, now))
  const grant = { manager, lifetimeMs, ...(spiffe === null ? {} : { trustDomain: spiffe }) }
  return await issueIntermediate(root, parseCsr(csr), grant, { now, ...systemCrypto })
}

/**
 * Signs the intermediates and certificates of managers that lack the root key, until the signal aborts. This function
 * runs on a manager that has the root key.
 *
 * A request for an intermediate stays pending if it lacks a valid signature of the requesting manager. Each later
 * attempt checks that request once more.
 */
export async function signRequestsOfOtherManagers(
  { store, rootSigner, issuing, now, sleep = sleepWithUnrefTimer, announce }: SignManagerRequestsOptions,
  signal: AbortSignal,
): Promise<void> {
  let root: { readonly issuerId: string; readonly authority: Authority } | null = null
  const refused = new WeakMap<object, number>()
  const tried = new Map<string, string>()

  const answer = async (record: IssuerRecord): Promise<void> => {
    const { pending, managerId } = record
    const state = store.state()
    const parts = issuingPartsOf(requireFoundedAuthority(state), now())
    if (pending === null || !canSignWithIssuingKey(parts, rootSigner) || now() < (refused.get(pending) ?? 0)) return
    const manager =
      record.issued.length < MAX_LIVE_INTERMEDIATES ? await verifyRequestingManager(record, state, now()) : null
    if (manager === null) {
      if (!refused.has(pending)) announce({ event: 'intermediate-refused', nodeId: managerId })
      refused.set(pending, now() + RETRY_PAUSE_MS)
      return
    }
    if (root?.issuerId !== parts.issuerId)
      root = { issuerId: parts.issuerId, authority: await openLocalIssuer(parts, rootSigner) }
    const {
      pem: certificate,
      serial,
      notAfter,
    } = await signIntermediate(root.authority, pending.csr, {
      manager,
      spiffe: state.spiffe,
      now: now(),
    })
    const { csr } = pending
    await store.commit((latest) =>
      // If a new root has begun to issue meanwhile, the intermediate from the previous root is not recorded.
      issuingPartsOf(requireFoundedAuthority(latest), now()).issuerId === parts.issuerId
        ? [{ part: 'issuers', command: { type: 'record', managerId, csr, certificate, serial, notAfter } }]
        : [],
    )
    announce({ event: 'intermediate-signed', nodeId: managerId, serial, notAfter })
  }

  const step = async (): Promise<void> => {
    const state = store.state()
    for (const record of state.issuers.values()) {
      try {
        await answer(record)
      } catch (error) {
        // The loop continues, since the request of the next manager may succeed.
        if (record.pending !== null) refused.set(record.pending, now() + RETRY_PAUSE_MS)
        announce({ event: 'intermediate-delayed', nodeId: record.managerId, code: errorCodeOf(error) ?? 'INTERNAL' })
      }
    }
    if (!canSignWithIssuingKey(issuingPartsOf(requireFoundedAuthority(state), now()), rootSigner)) return
    for (const { nodeId, role, csr } of unsignedNodes(state.membership)) {
      // Each request is tried once. `issueOrRetry` retries refused requests by itself.
      if (role !== 'manager' || tried.get(nodeId) === csr) continue
      tried.set(nodeId, csr)
      await issuing.issueOrRetry(nodeId)
    }
  }

  while (!signal.aborted) {
    let pauseMs = POLL_INTERVAL_MS
    try {
      await step()
    } catch (error) {
      pauseMs = RETRY_PAUSE_MS
      announce({ event: 'intermediate-delayed', code: errorCodeOf(error) ?? 'INTERNAL' })
    }
    await sleep(pauseMs, { signal }).catch(() => undefined)
  }
}
