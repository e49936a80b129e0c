import { awaitUnlessAborted, createDeadline, joinSignals, type Notifier } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  type CheckedSocket,
  challengeUrlOf,
  PROOF_HEADER,
  PROVE_EVENT,
  type Refusal,
  type RequestPeer,
} from '@leastwise/peer'
import type { Agent } from '../agent.ts'
import type { Carriers } from './carriers.ts'

// Limit: time in which a socket proves to `managerOf` that it is a manager. Beyond it: the result is `null`.
const VERIFY_TIMEOUT_MS = 30_000
const RETRY_PAUSE_MS = 500

/** With these codes, signature and challenge were right. The agent lacks the manager's time or its evictions. */
const PASSING_CODES: ReadonlySet<unknown> = new Set(['PROOF_CHECK_UNAVAILABLE', 'PROOF_EXPIRED', 'PROOF_REPLAYED'])

/** An agent, and the sockets that it uses. */
export interface CarriedAgent {
  readonly agent: Agent
  readonly carriers: Carriers
  /** Aborts when the agent has stopped, as after an eviction. */
  readonly stopped: AbortSignal
  /** Fires when a manager answers that the expired certificate still needs an approval. */
  readonly unapproved: Notifier
  /** Ends the agent's pauses between its attempts to reach a manager. */
  readonly retryNow: () => void
}

async function challenge(
  { agent, carriers }: CarriedAgent,
  socket: CheckedSocket,
  signal: AbortSignal,
): Promise<RequestPeer | 'again' | null> {
  // A client would keep the challenge for its next connection.
  signal.throwIfAborted()
  const random = Buffer.from(systemRandom.bytes(16)).toString('hex')
  const answer = new Promise((resolve) => {
    // A client with the option `ackTimeout` puts an error before the answer.
    socket.emit(PROVE_EVENT, agent.id, random, (...values: unknown[]) => resolve(values.at(-1)))
  })
  const answered = await awaitUnlessAborted(answer, signal)
  const removed: unknown = Reflect.get(Object(answered) as object, 'removed')
  const isRemoved = removed !== undefined
  const proof = isRemoved ? removed : answered
  if (typeof proof !== 'string') return null
  // After its start, the agent can check a proof only when it has reached a manager. TLS makes any carrier safe.
  carriers.add(socket, 'unproven')
  const url = challengeUrlOf(agent.id, random, isRemoved)
  let refusal: Partial<Refusal> = {}
  const onRefused = (given: unknown): null => {
    refusal = given as Partial<Refusal>
    return null
  }
  const request = new Request(url, { headers: { [PROOF_HEADER]: proof } })
  const peer = await awaitUnlessAborted(
    agent.http.peerOf(request, { origin: url.origin, onRefused }).catch(onRefused),
    signal,
  )
  // The check repeats until the eviction arrives inside TLS, or until a lagging replica knows this node.
  if (peer?.role === 'manager') return isRemoved ? 'again' : peer
  if (peer !== null) return null
  return refusal.peer?.role === 'manager' && PASSING_CODES.has(refusal.code) ? 'again' : null
}

/** Asks the caller for a proof. Returns the manager that has made it, or null. Never rejects. */
export async function verifyCaller(
  carried: CarriedAgent,
  socket: CheckedSocket,
  signal: AbortSignal,
): Promise<RequestPeer | null> {
  using waiting = joinSignals(signal, carried.stopped)
  using deadline = createDeadline(waiting.signal, VERIFY_TIMEOUT_MS, systemClock)
  let result: RequestPeer | 'again' | null = null
  try {
    result = await challenge(carried, socket, deadline.signal)
    // The manager may disconnect before the agent's next attempt is due.
    if (result !== null) carried.retryNow()
    using _refusal = carried.unapproved.listen(() => waiting.abort(new Error('the agent needs an approval')))
    while (result === 'again') {
      await systemClock.sleep(RETRY_PAUSE_MS, { signal: deadline.signal })
      result = await challenge(carried, socket, deadline.signal)
    }
  } catch {
    // The time is over, an approval is missing, the agent or the socket has ended, or the proof is no valid header.
  }
  // Such a socket stays a carrier, because the recovery of an expired certificate can take longer.
  if (result === 'again') return null
  if (result === null) carried.carriers.refuse(socket)
  else carried.carriers.add(socket, 'proven')
  return result
}
