// Finds a token, which is the container of keys in an HSM, and logs in to it. Too many wrong PINs lock a token, so an
// automatic login never uses the last attempt.

import { hsmError, isLoggedIn, isPinRefused, tokenFailure } from './p11-failure.ts'
import { slotsOf } from './p11-library.ts'
import type { P11Crypto, P11Package, P11Session, P11Slot, P11Token } from './p11-shape.ts'

/** Selects an HSM token. Exactly one token must match all given fields. */
export interface TokenChoice {
  readonly label?: string
  /** The token's serial number. Unlike a label, it is unique and does not change. */
  readonly serialNumber?: string
  /**
   * The index among the slots that hold a token, starting at 0. It may change whenever a token is inserted or removed.
   */
  readonly slot?: number
}

export interface FoundToken {
  readonly slot: P11Slot
  readonly label: string
  readonly serialNumber: string
  readonly flags: number
}

/**
 * The kind of a login. `asked`: a function supplies the PIN, for example by asking an operator. `first`: the program
 * was given the PIN as a string. `again`: a lost session is reopened after a successful login.
 */
export type LoginTime = 'asked' | 'first' | 'again'

// Session and token flags of PKCS #11 (version 2.40, sections 3.2 and 3.3).
const SERIAL_SESSION = 0x4
const READ_WRITE = 0x2
const PIN_FINAL_TRY = 0x20000
const PIN_LOCKED = 0x40000

const LOCKED = 'the PIN of the token is locked; have its security officer unlock it'

/** Returns the slot's token, or `null` if it does not answer. So a faulty token does not stop the search for others. */
function tokenOf(slot: P11Slot): P11Token | null {
  try {
    return slot.getToken()
  } catch {
    return null
  }
}

/**
 * Finds the one token that matches `choice`.
 *
 * @throws `HSM_TOKEN_ABSENT` if no token or several tokens match.
 */
export function findToken(p11: P11Package, library: string, choice: TokenChoice): FoundToken {
  const found = slotsOf(p11, library).flatMap((slot, index): readonly FoundToken[] => {
    const token = tokenOf(slot)
    // A field that the choice leaves out matches each token.
    const { label = token?.label, serialNumber = token?.serialNumber, slot: place = index } = choice
    if (token === null || token.label !== label || token.serialNumber !== serialNumber || place !== index) return []
    return [{ slot, label: token.label, serialNumber: token.serialNumber, flags: token.flags }]
  })
  const [only, ...more] = found
  if (only === undefined) {
    throw hsmError(
      'HSM_TOKEN_ABSENT',
      'no such HSM token is available; insert it, or look at its label and serial number',
      {
        retryable: true,
      },
    )
  }
  if (more.length > 0)
    throw hsmError('HSM_TOKEN_ABSENT', `${found.length} such tokens are present; give the serial number of one`)
  return only
}

/** Refuses the login if the PIN is locked. The last attempt is kept for an operator, so only `asked` may use it. */
function checkTries(flags: number, time: LoginTime): void {
  if ((flags & PIN_LOCKED) !== 0) throw hsmError('HSM_PIN_REFUSED', LOCKED)
  // Otherwise a program with a wrong PIN in its settings would use up all attempts by restarting.
  if ((flags & PIN_FINAL_TRY) !== 0 && time !== 'asked') {
    throw hsmError(
      'HSM_PIN_REFUSED',
      'the PIN of the token has one try left, which is kept for an operator; log in once with the tool of the HSM, or open the token with a function that asks for the PIN',
    )
  }
}

function login(session: P11Session, pin: string, time: LoginTime): void {
  try {
    session.login(pin)
  } catch (error) {
    // The login may have outlasted the lost session. This PIN was accepted before, so that counts as a success.
    if (time === 'again' && isLoggedIn(error)) return
    session.close()
    // A login applies to the whole process. A login by other code does not show whether this PIN is right.
    if (isLoggedIn(error))
      throw hsmError('HSM_BUSY', 'other code in this process is logged in to the token; use the token that it opened')
    if (isPinRefused(error)) {
      throw hsmError(
        'HSM_PIN_REFUSED',
        'the HSM token refused the PIN, and the login is not retried; give the right PIN before the token locks',
      )
    }
    throw tokenFailure(error)
  }
}

/** Opens a session on a token, and logs in with the PIN. */
export function openSession(
  p11: P11Package,
  { slot, flags }: FoundToken,
  { pin, time }: { readonly pin: string; readonly time: LoginTime },
): P11Crypto {
  checkTries(flags, time)
  let session: P11Session
  try {
    session = slot.open(SERIAL_SESSION | READ_WRITE)
  } catch (error) {
    throw tokenFailure(error)
  }
  login(session, pin, time)
  return new p11.Crypto({ session })
}

/** Logs out and closes a session. Errors are ignored, because the session may already be lost. */
export function closeSession({ session }: P11Crypto): void {
  for (const step of [session.logout.bind(session), session.close.bind(session)]) {
    try {
      step()
    } catch {
      // A lost session counts as closed.
    }
  }
}
