import { createBackoff, joinSignals } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import { addKeyLink } from '@leastwise/membership/recovery/key-links.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { randomFraction } from '../../../client/backoff.ts'
import type { NodeCredentials } from '../../../client/events.ts'
import { errorCodeOf } from '../../../wire/status.ts'
import type { ManagerLink } from '../manager-link.ts'
import type { RunAgentOptions } from '../run-agent-options.ts'
import { readOfferedLists } from '../session/eviction-offers.ts'
import { readIdentityVerdict } from './identity-loss.ts'
import { recoverIdentity } from './recover.ts'

/** The pauses between the requests, and between the sessions, of a node that its manager does not know. */
export const RETURN_PAUSES = { firstMs: 2000, maxMs: 15_000 } as const

// Limit: wait of a node that a restored manager refuses, and does not list for approval.
// Beyond it: `IDENTITY_LOST`; the next start asks again.
const MAX_REFUSED_MS = 900_000

const REFUSAL_CODES: ReadonlySet<string> = new Set([
  'NODE_UNKNOWN',
  'RECOVERY_AWAITS_APPROVAL',
  'RECOVERY_KEY_SUPERSEDED',
  'RECOVERY_REFUSED',
])
const PASSING_CODES: ReadonlySet<string> = new Set(['MANAGER_UNREACHABLE', 'RECOVERY_DELAYED'])

/** Returns the credentials of a renewal, with a link from the former key. Only a permanent worker needs one. */
export async function withKeyLink(former: NodeCredentials, next: NodeCredentials): Promise<NodeCredentials> {
  const nextKey = parseCertificateChain(next.certificateChain)[0]?.publicKey
  if (nextKey === undefined || next.role !== 'worker' || next.temporary === true) return next
  const renewal = { ...next, former: openSigner(former.privateKey), nextKey }
  return { ...next, keyLinks: await addKeyLink(former.keyLinks ?? new Uint8Array(), renewal) }
}

/** Options of {@link returnToManager}. */
export interface ReturnOptions extends Pick<RunAgentOptions, 'afterRestore' | 'clock' | 'onIdentityLost' | 'random'> {
  readonly current: () => NodeCredentials
  readonly untilAccepted: (signal: AbortSignal) => Promise<void>
  readonly key: PendingKey
  /** Opens a connection to the current manager without a client certificate. */
  readonly open: () => ManagerLink
  /** Waits between two requests. `code` is that of the last answer. */
  readonly pause: (ms: number, code: string) => Promise<void>
  readonly signal: AbortSignal
}

/** Whether the manager has a newer certificate of the node by now, so that waiting is useless. */
async function isOvertaken({ current, key, open, signal }: ReturnOptions, code: string): Promise<boolean> {
  if (code === 'RECOVERY_AWAITS_APPROVAL') return false
  using link = open()
  const question = { held: current(), pendingCsr: () => key.csr, code, signal }
  return (await readIdentityVerdict(link, question).catch(() => null)) === 'lost'
}

/** Returns null if the attempt has to be repeated. A manager that accepts the former identity ends the attempt. */
async function joinAgain({ afterRestore, untilAccepted, signal }: ReturnOptions): Promise<boolean | null> {
  using attempt = joinSignals(signal)
  const end = (): void => attempt.abort(new DOMException('the node needs no new identity', 'AbortError'))
  void untilAccepted(attempt.signal).then(end)
  return await Promise.resolve(afterRestore?.joinAgain(attempt.signal) ?? false)
    .catch(() => null)
    .finally(end)
}

/**
 * Gets a certificate from a manager that knows only an older certificate of the node, or none. The node tries its key
 * links, then lets the application join again, and then waits for an approval or for a manager that knows the node.
 *
 * @throws the last refusal, after `onIdentityLost`. Any error that is no refusal and does not pass by itself.
 */
export async function returnToManager(options: ReturnOptions): Promise<NodeCredentials> {
  const { afterRestore, current, open, pause, random, onIdentityLost } = options
  const pauses = createBackoff(RETURN_PAUSES)
  let [waits, isHeard, refusedMs] = [false, false, 0]
  for (;;) {
    const evictionLists = isHeard || afterRestore === undefined ? [] : await readOfferedLists(afterRestore.signedLists)
    try {
      using link = open()
      const newer = { waits: waits && current().temporary !== true, evictionLists }
      return await recoverIdentity(link, { ...options, credentials: current(), reopen: open, newer })
    } catch (error) {
      const code = errorCodeOf(error) ?? ''
      const isRefusal = REFUSAL_CODES.has(code)
      if (!isRefusal && !PASSING_CODES.has(code)) throw error
      isHeard = code !== 'MANAGER_UNREACHABLE'
      if (code === 'RECOVERY_AWAITS_APPROVAL') refusedMs = 0
      const joined = isRefusal && !waits ? await joinAgain(options) : null
      if (joined === true || (isRefusal && (refusedMs >= MAX_REFUSED_MS || (await isOvertaken(options, code))))) {
        onIdentityLost?.()
        throw error
      }
      waits ||= joined === false
      // The request for an approval follows at once.
      if (joined === false) continue
      const ms = pauses.next() * (1 - randomFraction(random) / 4)
      if (isRefusal) refusedMs += ms
      await pause(ms, code)
    }
  }
}
