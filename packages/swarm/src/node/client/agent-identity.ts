import {
  awaitUnlessAborted,
  createNotifier,
  createSerialQueue,
  equalBytes,
  joinSignals,
  readMonotonic,
} from '@leastwise/base'
import { type ClockSkew, createTrigger, isSkewed, issuerClock, type Trigger } from '@leastwise/identity'
import { createRenewer, type NextKey, type Renewer, systemVerifier } from '@leastwise/identity/node'
import { randomFraction } from '../../client/backoff.ts'
import type { AgentEvent, NodeCredentials } from '../../client/events.ts'
import type { RetryPauses } from '../../client/retry-pauses.ts'
import { RESPONSIVE_MANAGER_TIMEOUT_MS } from '../../client/session-timeout.ts'
import { buildTlsReport, isSameTlsReport } from '../../client/tls-report.ts'
import { validateReceivedTrustBundle } from '../../client/validate-issued.ts'
import { SwarmError } from '../../errors.ts'
import { errorCodeForEvent, errorCodeOf } from '../../wire/status.ts'
import {
  fetchCrossSignedRoots,
  findCrossSignedRootsInChain,
  isUntrustedManagerError,
} from '../server/cross-signed-roots.ts'
import { obtainCredentials } from './certificate-request.ts'
import { createIdentityWatch, type IdentityWatch } from './identity-watch.ts'
import { type ManagerLink, openManagerLink } from './manager-link.ts'
import { RECOVERY_POLL_MS, recoverWhenApproved } from './recover.ts'
import type { RunAgentOptions } from './run-agent-options.ts'

export const isEvictionError = (error: unknown): boolean => errorCodeOf(error) === 'NODE_EVICTED'

/** The credentials of a running node, and the connections to managers that use these credentials. */
export interface AgentIdentity {
  readonly current: () => NodeCredentials
  readonly expired: () => boolean
  /**
   * Fires when the node's trust bundle or issuer has changed. The manager learns of such a change only through a new
   * registration.
   */
  readonly trustChanged: Trigger
  /** Adopts a trust bundle that a manager has sent. */
  readonly trust: (pem: Uint8Array) => Promise<NodeCredentials>
  /** Adopts a new certificate. */
  readonly adopt: (given: NodeCredentials) => Promise<NodeCredentials>
  readonly linkTo: (address: string, held: NodeCredentials) => ManagerLink
  /** Opens a connection to a manager without a client certificate. */
  readonly linkAnonymously: (address: string, held: NodeCredentials) => ManagerLink
  /**
   * Fetches cross-signed roots that link the manager's root to a trusted root. Does so only if `error` says that TLS
   * has refused the manager's certificate.
   */
  readonly learnBridges: (error: unknown, address: string, signal: AbortSignal) => Promise<void>
}

/** Holds a node's credentials. Each change is validated and saved before it is used. */
export function createAgentIdentity(options: RunAgentOptions): AgentIdentity {
  const { clock, description, evictions = null, openLink = openManagerLink } = options
  const trustChanged = createTrigger()
  let credentials: NodeCredentials = options.credentials

  // The cross-signed roots from the chain of a manager that TLS refused. These roots are valid only together with the
  // trust bundle whose root signed them.
  let learned: { readonly trustBundle: Uint8Array; readonly bridges: readonly string[] } | null = null
  const bridgesOf = (held: NodeCredentials): readonly string[] => [
    ...findCrossSignedRootsInChain(held, clock.now()),
    ...(learned !== null && equalBytes(learned.trustBundle, held.trustBundle) ? learned.bridges : []),
  ]
  const evictionOptions = evictions === null ? {} : { evictions }
  const linkTo = (at: string, held: NodeCredentials): ManagerLink =>
    openLink(at, { kind: 'identity', credentials: held, bridges: bridgesOf(held), ...evictionOptions })
  const learnBridges = async (error: unknown, at: string, signal: AbortSignal): Promise<void> => {
    if (!isUntrustedManagerError(error)) return
    const { trustBundle, clusterId } = credentials
    const bridges = await fetchCrossSignedRoots({ address: at, trustBundle, clusterId, clock, signal })
    if (bridges.length > 0) learned = { trustBundle, bridges }
  }

  // Changes of the credentials run one at a time, because each change must start from the result of the previous
  // change. A new certificate and a new trust bundle may arrive together.
  const inTurn = createSerialQueue()
  const change = async (decide: () => Promise<NodeCredentials>): Promise<NodeCredentials> =>
    await inTurn(async () => {
      const next = await decide()
      await options.saveCredentials(next)
      const before = credentials
      credentials = next
      // The node must register again, because a manager learns a node's issuer and trust bundle only from a
      // registration. Docker's root rotation waits for that registration.
      if (description.tls === null && !isSameTlsReport(buildTlsReport(before), buildTlsReport(next)))
        trustChanged.request()
      return next
    })

  const withTrustBundle = async (pem: Uint8Array, held: NodeCredentials): Promise<NodeCredentials> =>
    equalBytes(pem, held.trustBundle)
      ? held
      : await validateReceivedTrustBundle(pem, held, { now: clock.now(), verifier: systemVerifier })

  return {
    current: (): NodeCredentials => credentials,
    expired: (): boolean => clock.now() > credentials.notAfter,
    trustChanged,
    trust: async (pem: Uint8Array) => await change(async () => await withTrustBundle(pem, credentials)),
    adopt: async (given: NodeCredentials) =>
      await change(async () => await withTrustBundle(credentials.trustBundle, given)),
    linkTo,
    linkAnonymously: (at: string, { trustBundle, clusterId }: NodeCredentials): ManagerLink =>
      openLink(at, { kind: 'bundle', trustBundle, clusterId, bridges: bridgesOf(credentials), ...evictionOptions }),
    learnBridges,
  }
}

/** The dependencies of an agent's certificate renewal. */
interface RenewalDependencies {
  readonly identity: AgentIdentity
  /** Returns the address of the current manager. */
  readonly address: () => string
  readonly emit: (event: AgentEvent) => void
  readonly pauses: RetryPauses
  /** Called when the node was evicted, to end the agent. The renewal loop itself retries after every error. */
  readonly onEvicted: (error: unknown) => void
}

/** The shortest time between two attempts that `renewIfExpired` starts. Each request of the program may call it. */
const EXPIRY_WAKE_SPACING_MS = 10_000

/** The renewals of a node's certificate. */
export interface CertificateRenewer {
  readonly renewForever: (signal: AbortSignal) => Promise<void>
  readonly askForRenewal: () => void
  readonly watch: IdentityWatch
  /** Starts the recovery if the certificate has expired. Timers stand still while a machine is suspended. */
  readonly renewIfExpired: () => void
  /** Resolves when no attempt is requested or under way, or when the signal aborts. */
  readonly whenIdle: (options: { readonly signal: AbortSignal }) => Promise<void>
  /** Repeats a failed renewal at once. */
  readonly retryNow: () => void
  /** True if a manager may already have granted an earlier certificate request. */
  readonly wasAsked: () => boolean
  /**
   * Fires after each renewal. The session listens to this trigger, because the session must switch to the new
   * certificate.
   */
  readonly certified: Trigger
  /** Fires after each renewal. A node with an expired certificate waits for this trigger before reconnecting. */
  readonly expiryEnded: Trigger
}

/**
 * Waits for the TLS handshake, with a separate timeout. The timeout of a call is too short to cover both the handshake
 * and the answer of a busy manager.
 */
async function waitForHandshake(
  link: ManagerLink,
  clock: RunAgentOptions['clock'],
  signal: AbortSignal,
): Promise<void> {
  using handshakeWait = joinSignals(signal)
  await awaitUnlessAborted(
    Promise.race([link.open?.(), clock.sleep(RESPONSIVE_MANAGER_TIMEOUT_MS, handshakeWait)]),
    signal,
  ).finally(() => {
    handshakeWait.abort(new DOMException('the wait for the handshake is over', 'AbortError'))
  })
}

/** Gets a new certificate with the key of the expired one. */
async function recoverIdentity(
  { clock, random, renewalJwt }: RunAgentOptions,
  { identity, address, emit, pauses }: Omit<RenewalDependencies, 'onEvicted'>,
  nextKey: NextKey,
  signal: AbortSignal,
): Promise<NodeCredentials> {
  if (renewalJwt !== undefined)
    throw new SwarmError('NODE_EVICTED', 'the certificate of this node has expired; let it join again')
  const began = identity.current()
  const key = await nextKey.take()
  nextKey.hold()
  return await recoverWhenApproved({
    credentials: identity.current(),
    key,
    clock,
    random,
    signal,
    open: () => identity.linkAnonymously(address(), began),
    pause: async (retryInMs) => {
      emit({ type: 'recovery-waits', code: 'RECOVERY_AWAITS_APPROVAL', retryInMs })
      await pauses.sleep(retryInMs, signal)
    },
  })
}

/** Knows whether an attempt to renew is under way. A wait for an operator's approval does not count. */
function trackAttempts(emit: RenewalDependencies['emit']) {
  const ended = createNotifier()
  let isActive = false
  const set = (next: boolean): void => {
    isActive = next
    if (!next) ended.notify()
  }
  return {
    set,
    emit: (event: AgentEvent): void => {
      if (event.type === 'recovery-waits') set(false)
      emit(event)
    },
    whenIdle: async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
      if (isActive) await ended.wait(signal)
    },
  }
}

/**
 * Renews the node's certificate when the renewal is due or a manager requests it. Also recovers the identity after the
 * certificate has expired.
 */
export function createCertificateRenewer(
  options: RunAgentOptions,
  { identity, address, emit, pauses, onEvicted }: RenewalDependencies,
): CertificateRenewer {
  const { clock, random } = options
  const { current, expired, linkTo, learnBridges } = identity
  const expiryEnded = createTrigger()
  const certified = createTrigger()
  let renewing = false
  let asked = false
  // True if a renewal was requested. Several sessions may request a renewal before it begins, and cause only one
  // renewal.
  let requested = false
  let clockSkew: ClockSkew | null = null
  const activity = trackAttempts(emit)

  const request = (): void => {
    if (!requested) void renewer.renewNow()
    requested = true
    activity.set(true)
  }
  const askForRenewal = (): void => {
    if (renewing) return
    asked = true
    request()
  }

  let wokenAt = -Infinity
  const renewIfExpired = (): void => {
    if (renewing || !expired() || readMonotonic(clock) - wokenAt < EXPIRY_WAKE_SPACING_MS) return
    request()
  }

  let savedKey = options.recoveryKey ?? null
  /** True if the certificate for the pending key has to be fetched, because the current one is not accepted. */
  let isGranted = false
  const watch = createIdentityWatch({
    ...options,
    current,
    open: () => identity.linkAnonymously(address(), current()),
    pendingCsr: () => (renewer.wasAsked() ? (savedKey?.csr ?? null) : null),
    onGranted: () => {
      isGranted = true
      askForRenewal()
    },
  })

  const askForNext = async (nextKey: NextKey, signal: AbortSignal): Promise<NodeCredentials> => {
    const { nodeId, clusterId } = current()
    const fetches = isGranted
    isGranted = false
    const open = (): ManagerLink => (fetches ? identity.linkAnonymously : linkTo)(address(), current())
    const fetchInstead = (): string => {
      nextKey.hold()
      return nodeId
    }
    const jwt = await options.renewalJwt?.(clusterId, { signal })
    const again = nextKey.wasAsked()
    const key = await nextKey.take()
    using link = open()
    await waitForHandshake(link, clock, signal)
    return await obtainCredentials(link, {
      reopen: open,
      ...(fetches ? { issue: async () => await Promise.resolve(nodeId) } : {}),
      key,
      ...(jwt === undefined ? {} : { proof: { jwt } }),
      ...(again ? { fetchInstead } : {}),
      trustBundle: current().trustBundle,
      expected: { nodeId, clusterId, role: null },
      clock,
      random,
      signal,
    })
  }

  const renew = async (nextKey: NextKey, signal: AbortSignal): Promise<NodeCredentials> => {
    renewing = true
    requested = false
    activity.set(true)
    if (expired()) wokenAt = readMonotonic(clock)
    const reason = expired() ? 'recovered' : asked ? 'asked' : 'due'
    try {
      const given = await (reason === 'recovered'
        ? recoverIdentity(options, { identity, address, emit: activity.emit, pauses }, nextKey, signal)
        : askForNext(nextKey, signal))
      const next = await identity.adopt(given)
      asked = false
      expiryEnded.request()
      certified.request()
      emit({ type: 'renewed', credentials: next, reason })
      return next
    } catch (error) {
      if (isEvictionError(error)) {
        onEvicted(error)
        throw error
      }
      await learnBridges(error, address(), signal)
      if (reason === 'recovered') await watch.failed(error, signal).catch(onEvicted)
      throw error
    } finally {
      renewing = false
      activity.set(requested)
    }
  }

  let isUnreachable = false
  let isFailing = false
  const renewer: Renewer<NodeCredentials> = createRenewer({
    current,
    savedKey,
    saveKey: async (key) => {
      await options.saveRecoveryKey?.(key)
      savedKey = key
    },
    renew,
    clock,
    jitter: () => randomFraction(random),
    issuerClock,
    // In two cases the pause stays short, no matter how long the failures have lasted. First, the certificate has
    // expired and the manager is unreachable, so the node can do no work. Second, the node renews with a JWT, so it
    // stops when its certificate expires.
    shortPauseMs: () =>
      (options.renewalJwt === undefined ? isUnreachable && expired() : isFailing)
        ? RECOVERY_POLL_MS * (1 - randomFraction(random) / 2)
        : null,
    onState: ({ nextRenewalAt, lastError, clockSkew: measured }) => {
      if (nextRenewalAt === null) return
      isFailing = lastError !== null
      isUnreachable = errorCodeOf(lastError) === 'MANAGER_UNREACHABLE'
      if (measured !== null && measured !== clockSkew) {
        clockSkew = measured
        emit({ type: 'clock-skew', ...measured, skewed: isSkewed(measured) })
      }
      if (lastError === null) emit({ type: 'renewal-scheduled', at: nextRenewalAt })
      else emit({ type: 'renewal-failed', code: errorCodeForEvent(lastError), retryAt: nextRenewalAt })
    },
  })

  return {
    renewForever: renewer.run,
    askForRenewal,
    watch,
    renewIfExpired,
    whenIdle: activity.whenIdle,
    retryNow: () => (isFailing && !renewing ? request() : undefined),
    wasAsked: renewer.wasAsked,
    certified,
    expiryEnded,
  }
}
