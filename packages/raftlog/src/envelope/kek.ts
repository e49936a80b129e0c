// Reads the KEK that an application gives. To change it, the application gives the pair `[next, former]`, and the
// stored keys may be locked with either.

import { decodeText, decodeUnlockKey, findCredential, isBytes, unwrapOwnKey, wrongArgument } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import { singleCopiesOf } from '../keys/any-of-format.ts'
import { checkLock, isClear, unlockKeyWrapper } from '../keys/key-wrapper.ts'
import type { KeyWrapper, RandomSource } from '../ports.ts'
import type { DataKeys, EnvelopeContext } from './encrypt-record.ts'
import { decodeKeys, unwrapKeys } from './wrap-keys.ts'

/** Bytes are the content of a key file. */
type UnlockKey = string | Uint8Array | KeyWrapper

export interface Kek {
  /** What the application has given. It shows that a later call gives the same KEK. */
  readonly given: string | KeyWrapper
  /** Encrypts and decrypts DEKs with this KEK. */
  readonly wrapper: KeyWrapper
}

export interface Keks {
  readonly next: Kek
  readonly former: Kek | undefined
}

export function readKeks(given: UnlockKey | readonly UnlockKey[], random: RandomSource): Keks {
  const unlockKeys = [given].flat()
  if (unlockKeys[0] === undefined || unlockKeys.length > 2)
    throw new TypeError('openEnvelope: unlockKey must be one key, or the pair [next, former]')
  const [next, former] = unlockKeys.map((unlockKey) => readKek(unlockKey, random)) as [Kek, Kek?]
  // Anybody can forge unlocked keys, and the pair would lock them with `next`.
  if (former !== undefined && (isClear(next.wrapper.id) || isClear(former.wrapper.id)))
    throw new TypeError(
      'openEnvelope: a pair must not have clearWrapper; open with clearWrapper alone, and then call rotate with the new key',
    )
  return { next, former }
}

export function readKek(unlockKey: UnlockKey, random: RandomSource): Kek {
  const given = isBytes(unlockKey) ? decodeText(unlockKey) : unlockKey
  if (typeof given === 'string') return { given, wrapper: wrapperOfText(given, random) }
  if (typeof (Object(given) as Partial<KeyWrapper>).wrap !== 'function') {
    const expected = 'the text SWMKEY-1-… or a key wrapper, such as unlockKeyWrapper or passphraseWrapper'
    throw wrongArgument('unlockKey', expected, given)
  }
  checkLock(given)
  return { given, wrapper: given }
}

function wrapperOfText(given: string, random: RandomSource): KeyWrapper {
  const text = findCredential('unlock key', given, (message) => new RaftLogError('UNLOCK_KEY_MALFORMED', message))
  if (text !== '' && !text.startsWith('SWM'))
    throw new RaftLogError(
      'UNLOCK_KEY_MALFORMED',
      'the unlock key does not start with SWMKEY-1-; give 32 bytes of your own to unlockKeyWrapper, or a passphrase to passphraseWrapper; a file with the key must be UTF-8',
    )
  const key = decodeUnlockKey(text, RaftLogError)
  const wrapper = unlockKeyWrapper(key, random)
  key.fill(0)
  return wrapper
}

/** Returns the stored DEKs, and the KEK that has opened them. */
export async function unlock(
  context: EnvelopeContext,
  stored: Uint8Array,
  { next, former }: Keks,
): Promise<{ readonly keys: DataKeys; readonly kek: Kek }> {
  const unlockWith = async (kek: Kek) => ({ keys: await unwrapKeys(context, stored, kek.wrapper), kek })
  if (former === undefined) return await unlockWith(next)

  // A key management service may throw for the ciphertext of another key. So the KEK that the keys name comes first.
  const { wrapperId } = decodeKeys(stored).ring
  const isNamed = ({ wrapper }: Kek): boolean => wrapper.id === wrapperId
  const [first, second] = isNamed(former) && !isNamed(next) ? [former, next] : [next, former]
  return await unlockWith(first).catch(async (error: unknown) => {
    if (isWrongKey(error)) return await unlockWith(second)
    if (isNamed(next) && !isNamed(former)) throw error
    // Two KEKs may have one id, and one KEK may have a new id. An outage must not look like a wrong key.
    return await unlockWith(second).catch(() => {
      throw error
    })
  })
}

const isWrongKey = (error: unknown): boolean => error instanceof RaftLogError && error.code === 'KEYS_WRONG'

/** Whether the `stored` keys, which `openedWith` has unlocked, must still be saved under `next`. */
export async function isChangeUnfinished(
  stored: Uint8Array,
  openedWith: Kek,
  { next, former }: Keks,
): Promise<boolean> {
  const isFinished =
    former === undefined ||
    (openedWith.given === next.given && (await isLockedWith(stored, next.wrapper, former.wrapper)))
  return !isFinished
}

/**
 * Whether `stored` was locked with `wrapper`, and not with `formerWrapper`. No single test tells that. All passphrases
 * have one id, `anyOf` also opens the keys of another list that shares a wrapper, and two lists that differ only in a
 * passphrase have one id too.
 */
export async function isLockedWith(
  stored: Uint8Array,
  wrapper: KeyWrapper,
  formerWrapper: KeyWrapper,
): Promise<boolean> {
  const { ring } = decodeKeys(stored)
  if (ring.wrapperId !== wrapper.id) return false
  const key = await unwrapOwnKey(wrapper, ring.current.wrapped)
  if (key === null) return false
  key.fill(0)

  if (formerWrapper.id !== wrapper.id) return true
  // A list stores one copy of the key for each of its wrappers. A copy that only the former list opens is from that
  // list. A copy that neither opens proves nothing, because its key management service may be unreachable.
  for (const copy of singleCopiesOf(ring.current.wrapped)) {
    if (!(await opens(wrapper, copy)) && (await opens(formerWrapper, copy))) return false
  }
  return true
}

/** An error counts as a refusal, because a key management service throws for the ciphertext of another key. */
async function opens(wrapper: KeyWrapper, wrapped: Uint8Array<ArrayBuffer>): Promise<boolean> {
  try {
    const key = await unwrapOwnKey(wrapper, wrapped)
    key?.fill(0)
    return key !== null
  } catch {
    return false
  }
}
