import { takeBeforeMiddleware } from '../private-fields.ts'

/** The part of a socket of socket.io that Leastwise uses. Its events begin with `leastwise:`. */
export interface EventSocket {
  readonly connected: boolean
  // With `never`, a socket that declares the names of its events fits too.
  readonly on: (event: never, listener: never) => unknown
  readonly off: (event: never, listener: never) => unknown
  readonly emit: (...message: never) => unknown
}

/** An {@link EventSocket} with any events. The values come from the peer, and can have any type. */
export interface CheckedSocket {
  readonly connected: boolean
  readonly on: (event: string, listener: (...values: unknown[]) => void) => unknown
  readonly off: CheckedSocket['on']
  readonly emit: (event: string, ...values: unknown[]) => unknown
  readonly onAny?: (listener: (...message: unknown[]) => void) => unknown
}

/** @throws TypeError */
export function checkSocket(call: string, given: EventSocket): CheckedSocket {
  const { connected, on, off, emit } = Object(given) as Partial<EventSocket>
  if (typeof connected !== 'boolean' || [on, off, emit].some((method) => typeof method !== 'function'))
    throw new TypeError(`${call}: this is no socket; give a socket of socket.io`)
  // Such a client holds each event back until the one before is acknowledged, so a join would wait for itself.
  if (((Reflect.get(given, '_opts') as { readonly retries?: number } | undefined)?.retries ?? 0) > 0)
    throw new TypeError(`${call}: this socket sends only one event at a time; remove its option retries`)
  return given as unknown as CheckedSocket
}

/**
 * Receives an event of Leastwise past the application's guards in `socket.use`. A login needs these events, so a guard
 * that waits for the login would block it. The application may call `offAny()` or `removeAllListeners()` for its own
 * listeners. So each event has two ways to the listener, and only the first one counts.
 */
export function onOwnEvent(socket: CheckedSocket, event: string, listener: (...values: unknown[]) => void): void {
  let takenEarly = 0
  socket.onAny?.((name, ...values) => {
    if (name !== event) return
    takenEarly += 1
    listener(...values)
  })
  const takeLate = (...values: unknown[]): void => {
    if (takenEarly > 0) takenEarly -= 1
    else listener(...values)
  }
  if (!takeBeforeMiddleware(socket, event, takeLate)) socket.on(event, takeLate)
}

/** A manager sends this event without arguments. The agent then connects through this socket, with its certificate. */
export const IDENTIFY_EVENT = 'leastwise:identify'

/** An agent sends this event with its id and a random challenge. The acknowledgement is a {@link ChallengeAnswer}. */
export const PROVE_EVENT = 'leastwise:prove'

/**
 * A proof for a login, or null. An id that is no member gets `removed`, a proof that allows no login. The agent then
 * connects through the socket, and so learns of its eviction.
 */
export type ChallengeAnswer = { readonly removed: string } | string | null

/**
 * The URL for which a manager makes that proof. No server has it, so the proof is useless for anything else. The id is
 * in the path, because a host name has several spellings.
 */
export const challengeUrlOf = (nodeId: string, challenge: string, isRemoved = false): URL =>
  new URL(`https://leastwise.invalid/${nodeId}/${challenge}${isRemoved ? '/removed' : ''}`)
