import { createNotifier, readMonotonic } from '@leastwise/base'
import { type ClockSkew, isSkewed, issuerClock } from '@leastwise/membership/renewal/skew.ts'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'
import { createRenewer, type Renewer } from '@leastwise/mtls/key-file/renewer.ts'
import { randomFraction } from '../../../client/backoff.ts'
import type { AgentEvent, NodeCredentials } from '../../../client/events.ts'
import { errorCodeForEvent, errorCodeOf } from '../../../wire/status.ts'
import { isEvictionError } from '../agent-identity.ts'
import { createIdentityWatch, type IdentityWatch } from '../recovery/identity-watch.ts'
import { RECOVERY_POLL_MS } from '../recovery/recover.ts'
import type { RunAgentOptions } from '../run-agent-options.ts'
import { askForNext, type ManagerLine, recoverIdentity, returnToRestoredManager } from './next-certificate.ts'
import { createPendingKeyStore } from './pending-key-store.ts'

/** The dependencies of an agent's certificate renewal. */
interface RenewalDependencies extends ManagerLine {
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
  /** True while the node asks a manager that knows only an older certificate of the node, or none. */
  readonly isReturning: () => boolean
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

/** Whether the pause after a failed renewal stays short, no matter how long the failures have lasted. */
function needsShortPause({ renewalJwt }: RunAgentOptions, failure: unknown, expired: () => boolean): boolean {
  // A node that renews with a JWT stops when its certificate expires.
  if (renewalJwt !== undefined) return true
  const code = errorCodeOf(failure)
  // Nothing tells the node that its disk has room again, and a root rotation may wait for the node.
  if (code === 'KEY_FILE_WRITE_FAILED') return true
  // The node can do no work.
  return code === 'MANAGER_UNREACHABLE' && expired()
}

/** Keeps the key of the next certificate. `pendingCsr` returns its request, if a manager may have granted that. */
function keepNextKey(options: RunAgentOptions, current: () => NodeCredentials) {
  let savedKey = options.recoveryKey ?? null
  const nextKey = createPendingKeyStore({
    kept: savedKey,
    own: current,
    save: async (key) => {
      await options.saveRecoveryKey?.(key)
      savedKey = key
    },
  })
  return { nextKey, pendingCsr: () => (nextKey.wasAsked() ? (savedKey?.csr ?? null) : null) }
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
  const { current, expired, learnBridges } = identity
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

  const { nextKey, pendingCsr } = keepNextKey(options, current)
  /** True if the certificate for the pending key has to be fetched, because the current one is not accepted. */
  let isGranted = false
  let isBehind = false
  /** True if the certificate may date from an earlier approval or request. It then does not show the manager's time. */
  let mayBeOld = false
  const isReturning = (): boolean => isBehind
  const watch = createIdentityWatch({
    ...options,
    current,
    open: () => identity.linkAnonymously(address(), current()),
    pendingCsr,
    onGranted: () => {
      isGranted = true
      askForRenewal()
    },
    onBehind:
      options.afterRestore &&
      (() => {
        isBehind = true
        if (!renewing) request()
      }),
  })

  const obtain = async (isExpired: boolean, signal: AbortSignal): Promise<NodeCredentials> => {
    const line = { identity, address, emit: activity.emit, pauses }
    const fetches = isGranted
    isGranted = false
    try {
      if (isExpired && !isReturning()) return await recoverIdentity(options, line, nextKey, signal)
      if (!isReturning()) return await askForNext(options, { ...line, fetches }, nextKey, signal)
    } catch (error) {
      if (isEvictionError(error)) throw error
      await learnBridges(error, address(), signal)
      if (isExpired) await watch.failed(error, signal)
      if (!isReturning()) throw error
    }
    return await returnToRestoredManager(options, { ...line, setActive: activity.set, watch }, nextKey, signal)
  }

  const renew = async (signal: AbortSignal): Promise<NodeCredentials> => {
    renewing = true
    requested = false
    activity.set(true)
    if (expired()) wokenAt = readMonotonic(clock)
    const [wasExpired, wasAsked, wasGranted] = [expired(), asked, isGranted]
    try {
      const next = await identity.adopt(await obtain(wasExpired, signal))
      const reason = wasExpired || isReturning() ? 'recovered' : wasAsked ? 'asked' : 'due'
      asked = false
      mayBeOld = wasGranted || isBehind
      if (isBehind) pauses.end()
      expiryEnded.request()
      certified.request()
      emit({ type: 'renewed', credentials: next, reason })
      // The key has its certificate now, so the next renewal needs a new key.
      nextKey.drop()
      return next
    } catch (error) {
      // The key stays for the retry, unless the error shows that the same request can never succeed.
      nextKey.failed(error)
      if (isEvictionError(error)) onEvicted(error)
      throw error
    } finally {
      isBehind = false
      renewing = false
      activity.set(requested)
    }
  }

  let failure: unknown = null
  const renewer: Renewer<NodeCredentials> = createRenewer({
    current,
    renew,
    clock,
    jitter: () => randomFraction(random),
    issuerClock,
    shortPauseMs: () =>
      failure !== null && needsShortPause(options, failure, expired)
        ? RECOVERY_POLL_MS * (1 - randomFraction(random) / 2)
        : null,
    onState: ({ nextRenewalAt, lastError, clockSkew: measured }) => {
      if (nextRenewalAt === null) return
      failure = lastError
      if (measured !== null && measured !== clockSkew && !mayBeOld) {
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
    isReturning,
    renewIfExpired,
    whenIdle: activity.whenIdle,
    retryNow: () => (failure !== null && !renewing ? request() : undefined),
    wasAsked: nextKey.wasAsked,
    certified,
    expiryEnded,
  }
}
