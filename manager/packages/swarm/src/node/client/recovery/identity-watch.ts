import { createDeadline, createNotifier, readMonotonic } from '@leastwise/base'
import type { NodeCredentials } from '../../../client/events.ts'
import { RESPONSIVE_MANAGER_TIMEOUT_MS } from '../../../client/session-timeout.ts'
import { SwarmError } from '../../../errors.ts'
import { errorCodeOf } from '../../../wire/status.ts'
import type { ManagerLink } from '../manager-link.ts'
import type { RunAgentOptions } from '../run-agent-options.ts'
import { IDENTITY_REFUSAL_CODES, type IdentityQuestion, readIdentityVerdict } from './identity-loss.ts'

/**
 * A manager closes the connection of a certificate from a former root or issuer without an answer. So a node also asks
 * about its identity after it has had no session for this long, and then at this interval.
 */
const SILENT_REFUSAL_CHECK_MS = 20_000

/** The dependencies of {@link createIdentityWatch}. */
export interface IdentityWatchOptions
  extends Pick<IdentityQuestion, 'pendingCsr'>,
    Pick<RunAgentOptions, 'clock' | 'onIdentityLost'> {
  readonly current: () => NodeCredentials
  /** Opens a connection to the current manager without a client certificate. */
  readonly open: () => ManagerLink
  /** Called if a certificate for the pending key can be fetched. */
  readonly onGranted: () => void
  /** Called if the manager knows too little. Without it, the identity then counts as lost. */
  readonly onBehind: (() => void) | undefined
}

/** Finds out whether the failures of a node mean that its identity is lost. */
export interface IdentityWatch {
  /** Call it after a session or a recovery has failed. @throws SwarmError `NODE_EVICTED` */
  readonly failed: (error: unknown, signal: AbortSignal) => Promise<void>
  /** Call it when a session has begun. */
  readonly accepted: () => void
  /** Resolves when the next session has begun, or when the signal aborts. */
  readonly untilAccepted: (signal: AbortSignal) => Promise<void>
}

export function createIdentityWatch(options: IdentityWatchOptions): IdentityWatch {
  const { clock, current, open, pendingCsr, onBehind, onGranted, onIdentityLost } = options
  const sessions = createNotifier()
  let silentSince: number | null = null
  const isWorthAsking = (code: string, { notAfter, temporary }: NodeCredentials): boolean => {
    // With an expired certificate each session fails, and the recovery tells why. The managers forget a temporary node
    // soon after its expiry, which counts as a removal.
    if (clock.now() > notAfter)
      return code === 'RECOVERY_KEY_SUPERSEDED' || (code === 'NODE_UNKNOWN' && temporary !== true)
    if (IDENTITY_REFUSAL_CODES.has(code)) return true
    silentSince ??= readMonotonic(clock)
    if (readMonotonic(clock) - silentSince < SILENT_REFUSAL_CHECK_MS) return false
    silentSince = readMonotonic(clock)
    return true
  }
  return {
    accepted: () => {
      silentSince = null
      sessions.notify()
    },
    untilAccepted: sessions.wait,
    failed: async (error, outer) => {
      const [held, code] = [current(), errorCodeOf(error) ?? '']
      if (onIdentityLost === undefined || !isWorthAsking(code, held)) return
      using deadline = createDeadline(outer, RESPONSIVE_MANAGER_TIMEOUT_MS, clock)
      const ask = async () => {
        using link = open()
        return await readIdentityVerdict(link, { held, pendingCsr, code, signal: deadline.signal })
      }
      const verdict = await ask().catch(() => 'usable')
      if (verdict === 'removed')
        throw new SwarmError('NODE_EVICTED', 'this node was removed from the cluster; let it join with a new token')
      // A renewal may have ended meanwhile.
      if (current() !== held) return
      // An unknown node with an expired certificate cannot be approved. Usually its eviction has ended and was dropped.
      const mayReturn = onBehind !== undefined && !(code === 'NODE_UNKNOWN' && clock.now() > held.notAfter)
      if (verdict === 'behind' && mayReturn) onBehind()
      else if (verdict === 'behind' || verdict === 'lost') onIdentityLost()
      if (verdict === 'granted') onGranted()
    },
  }
}
