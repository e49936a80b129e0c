import { createSerialQueue, equalBytes } from '@leastwise/base'
import { type ClockSkew, createTrigger, isSkewed, issuerClock, renewals, type Trigger } from '@leastwise/identity'
import { systemVerifier } from '@leastwise/identity/node'
import { linkSignals, within } from '../../abortable.ts'
import { acceptTrustBundle } from '../../agent/acceptance.ts'
import { unitOf } from '../../agent/backoff.ts'
import type { AgentEvent, NodeCredentials } from '../../agent/events.ts'
import { KNOWN_MANAGER_MS } from '../../agent/patience.ts'
import { sameReport, tlsReportOf } from '../../agent/tls-report.ts'
import { codeOf, nameOf } from '../../wire/status.ts'
import { isDisbelief, lookForBridges, ownBridges } from '../server/bridges.ts'
import { certify } from './certificate-request.ts'
import { type ManagerLink, openManagerLink } from './manager-link.ts'
import { createNextKey } from './next-key.ts'
import { recoverInTime } from './recover.ts'
import type { RunAgentOptions } from './run-agent-options.ts'

export const isEviction = (error: unknown): boolean => codeOf(error) === 'NODE_EVICTED'

/** The credentials of a running node, and the links to managers that use them. */
export interface AgentIdentity {
  readonly current: () => NodeCredentials
  readonly expired: () => boolean
  /** Fires when the manager needs a new registration to learn of a change. */
  readonly doubted: Trigger
  /** Adopts a trust bundle that a manager has sent. */
  readonly trust: (pem: Uint8Array) => Promise<NodeCredentials>
  /** Adopts a new certificate. */
  readonly adopt: (given: NodeCredentials) => Promise<NodeCredentials>
  readonly linkTo: (address: string, held: NodeCredentials) => ManagerLink
  /** Opens a link without a client certificate. */
  readonly linkAnonymously: (address: string, held: NodeCredentials) => ManagerLink
  /** Looks for bridges to a manager's root, if `error` says that TLS has refused the manager. */
  readonly lookAround: (error: unknown, address: string, signal: AbortSignal) => Promise<void>
}

/** Holds a node's credentials. Each change is validated and saved before it is used. */
export function holdIdentity(options: RunAgentOptions): AgentIdentity {
  const { clock, description, evictions = null, openLink = openManagerLink } = options
  const doubted = createTrigger()
  let credentials: NodeCredentials = options.credentials

  // These bridges were in the chain of a manager that TLS refused. They are valid only with the bundle that signed them.
  let learned: { readonly trustBundle: Uint8Array; readonly bridges: readonly string[] } | null = null
  const bridgesOf = (held: NodeCredentials): readonly string[] => [
    ...ownBridges(held, clock.now()),
    ...(learned !== null && equalBytes(learned.trustBundle, held.trustBundle) ? learned.bridges : []),
  ]
  const believed = evictions === null ? {} : { evictions }
  const linkTo = (at: string, held: NodeCredentials): ManagerLink =>
    openLink(at, { kind: 'identity', credentials: held, bridges: bridgesOf(held), ...believed })
  const lookAround = async (error: unknown, at: string, signal: AbortSignal): Promise<void> => {
    if (!isDisbelief(error)) return
    const { trustBundle, clusterId } = credentials
    const bridges = await lookForBridges({ address: at, trustBundle, clusterId, clock, signal })
    if (bridges.length > 0) learned = { trustBundle, bridges }
  }

  // A new certificate and a new bundle may arrive together. Each change must start from the result of the previous one.
  const inTurn = createSerialQueue()
  const change = async (decide: () => Promise<NodeCredentials>): Promise<NodeCredentials> =>
    await inTurn(async () => {
      const next = await decide()
      await options.saveCredentials(next)
      const before = credentials
      credentials = next
      // A manager learns a node's issuer and trust bundle only from a registration. Docker's root rotation waits for it.
      if (description.tls === null && !sameReport(tlsReportOf(before), tlsReportOf(next))) doubted.request()
      return next
    })

  const vouchedBy = async (pem: Uint8Array, held: NodeCredentials): Promise<NodeCredentials> =>
    equalBytes(pem, held.trustBundle)
      ? held
      : await acceptTrustBundle(pem, held, { now: clock.now(), verifier: systemVerifier })

  return {
    current: (): NodeCredentials => credentials,
    expired: (): boolean => clock.now() > credentials.notAfter,
    doubted,
    trust: async (pem: Uint8Array) => await change(async () => await vouchedBy(pem, credentials)),
    adopt: async (given: NodeCredentials) => await change(async () => await vouchedBy(credentials.trustBundle, given)),
    linkTo,
    linkAnonymously: (at: string, { trustBundle, clusterId }: NodeCredentials): ManagerLink =>
      openLink(at, { kind: 'bundle', trustBundle, clusterId, bridges: bridgesOf(credentials), ...believed }),
    lookAround,
  }
}

/** The parts of an agent that its renewals use. */
interface RenewalParts {
  readonly identity: AgentIdentity
  /** Returns the address of the current manager. */
  readonly address: () => string
  readonly emit: (event: AgentEvent) => void
  /** Ends the agent. The renewal loop itself retries after every error. */
  readonly onEvicted: (error: unknown) => void
}

/** The renewals of a node's certificate. */
export interface AgentRenewal {
  readonly renewForever: (signal: AbortSignal) => Promise<void>
  readonly askForRenewal: () => void
  /** True when an earlier request may have been granted. */
  readonly wasAsked: () => boolean
  /** Fires after each renewal, for the session that must move to the new certificate. */
  readonly certified: Trigger
  /** Fires after each renewal, for the wait of a node whose certificate has expired. */
  readonly revived: Trigger
}

/** Renews the certificate when it is due or when a manager asks for it, and recovers an expired one. */
export function createRenewal(
  options: RunAgentOptions,
  { identity, address, emit, onEvicted }: RenewalParts,
): AgentRenewal {
  const { clock, random } = options
  const { current, expired, linkTo, lookAround } = identity
  const rotation = createTrigger()
  const revived = createTrigger()
  const certified = createTrigger()
  let renewing = false
  let asked = false
  // Several sessions may ask before the renewal begins. They cause only one renewal.
  let requested = false
  let clockSkew: ClockSkew | null = null
  const nextKey = createNextKey({
    kept: options.recoveryKey ?? null,
    save: async (key) => {
      await options.saveRecoveryKey?.(key)
    },
    own: current,
  })

  const askForRenewal = (): void => {
    if (renewing) return
    asked = true
    if (!requested) rotation.request()
    requested = true
  }

  const askForNext = async ({ nodeId, clusterId }: NodeCredentials, signal: AbortSignal): Promise<NodeCredentials> => {
    const fetchInstead = (): string => {
      nextKey.hold()
      return nodeId
    }
    const again = nextKey.wasAsked()
    const key = await nextKey.take()
    using link = linkTo(address(), current())
    // The deadline of a call is too short for a handshake and an answer of a busy manager.
    using patience = linkSignals(signal)
    await within(Promise.race([link.open?.(), clock.sleep(KNOWN_MANAGER_MS, patience)]), signal).finally(() => {
      patience.abort(new DOMException('the wait for the handshake is over', 'AbortError'))
    })
    return await certify(link, {
      key,
      ...(again ? { fetchInstead } : {}),
      trustBundle: current().trustBundle,
      expected: { nodeId, clusterId, role: null },
      clock,
      random,
      signal,
    })
  }

  const comeBack = async (signal: AbortSignal): Promise<NodeCredentials> => {
    const began = current()
    const key = await nextKey.take()
    nextKey.hold()
    return await recoverInTime({
      credentials: current(),
      key,
      clock,
      random,
      signal,
      open: () => identity.linkAnonymously(address(), began),
      onWait: (retryInMs) => {
        emit({ type: 'recovery-waits', code: 'RECOVERY_AWAITS_APPROVAL', retryInMs })
      },
    })
  }

  const renew = async (
    held: NodeCredentials,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<NodeCredentials> => {
    renewing = true
    requested = false
    const reason = expired() ? 'recovered' : asked ? 'asked' : 'due'
    try {
      const given = reason === 'recovered' ? await comeBack(signal) : await askForNext(held, signal)
      const next = await identity.adopt(given)
      asked = false
      nextKey.drop()
      revived.request()
      certified.request()
      emit({ type: 'renewed', credentials: next, reason })
      return next
    } catch (error) {
      if (isEviction(error)) {
        onEvicted(error)
        throw error
      }
      nextKey.failed(error)
      await lookAround(error, address(), signal)
      throw error
    } finally {
      renewing = false
    }
  }

  const renewForever = async (signal: AbortSignal): Promise<void> => {
    const schedule = renewals(current(), {
      renew,
      clock,
      jitter: () => unitOf(random),
      signal,
      wake: rotation.wake,
      issuerClock,
      onState: ({ nextRenewalAt, lastError, clockSkew: measured }) => {
        if (nextRenewalAt === null) return
        if (measured !== null && measured !== clockSkew) {
          clockSkew = measured
          emit({ type: 'clock-skew', ...measured, skewed: isSkewed(measured) })
        }
        if (lastError === null) emit({ type: 'renewal-scheduled', at: nextRenewalAt })
        else emit({ type: 'renewal-failed', code: nameOf(lastError), retryAt: nextRenewalAt })
      },
    })
    for await (const _renewed of schedule);
  }

  return { renewForever, askForRenewal, wasAsked: nextKey.wasAsked, certified, revived }
}
