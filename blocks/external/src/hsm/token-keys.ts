// Finds, describes and deletes the keys on a token, which is the container of keys in an HSM. A new key is kept only if
// it cannot leave the token.

import { isError } from '@leastwise/base'
import { hsmError } from './p11-failure.ts'
import type { P11Crypto, P11Key } from './p11-shape.ts'

/** The purpose of a key on an HSM token: signing, wrapping other keys, or something that this package does not use. */
export type TokenKeyKind = 'signing' | 'wrapping' | 'other'

/** The attributes of a private or secret key on an HSM token. */
export interface TokenKeyFacts {
  readonly label: string
  /** The key's CKA_ID in lower-case hex. It stays the same if the label changes. It is empty if the key has no id. */
  readonly id: string
  readonly kind: TokenKeyKind
  /** False if the token reports that the key cannot be exported. */
  readonly extractable: boolean
  /** True if the token generated the key itself and the key was never extractable, so no copy exists. */
  readonly bornInside: boolean
}

/** Selects a key on an HSM token by its label, its id, or both. Exactly one key must match. */
export interface TokenKeyChoice {
  readonly label?: string
  readonly id?: string
}

const EXTRACTABLE = 'extractable'
const SENSITIVE = 'sensitive'

/** Returns an attribute of a key, or `undefined` if the token does not report it. */
const attributeOf = (key: P11Key, attribute: string): unknown => {
  try {
    return key.p11Object.getAttribute(attribute)
  } catch {
    return undefined
  }
}

/**
 * Returns CKA_ID in hex. It is the last part of `key.id`, after the type of the key and its handle in this session.
 */
const idOf = (key: P11Key): string => key.id.slice(key.id.lastIndexOf('-') + 1)

/**
 * The token must report both CKA_SENSITIVE and not CKA_EXTRACTABLE. With only one of them, the key could be read or
 * exported in wrapped form.
 */
const staysInside = (key: P11Key): boolean =>
  attributeOf(key, SENSITIVE) === true && attributeOf(key, EXTRACTABLE) === false

/** Whether the token has generated the key itself (`local`), and the key could never leave it. */
const wasBornInside = (key: P11Key): boolean =>
  staysInside(key) &&
  ['local', 'neverExtractable', 'alwaysSensitive'].every((attribute) => attributeOf(key, attribute) === true)

const SIGNING: readonly string[] = ['ECDSA', 'RSASSA-PKCS1-v1_5']

function kindOf({ type, algorithm }: P11Key): TokenKeyKind {
  if (type === 'private') return SIGNING.includes(algorithm.name) ? 'signing' : 'other'
  return algorithm.name.startsWith('AES') ? 'wrapping' : 'other'
}

/** Returns all keys on the token that `node-webcrypto-p11` can read, including public keys. */
async function allKeys({ keyStorage }: P11Crypto): Promise<readonly P11Key[]> {
  const keys: P11Key[] = []
  for (const id of await keyStorage.keys()) {
    try {
      keys.push(await keyStorage.getItem(id))
    } catch (error) {
      // A key of a type that the package does not know is skipped. PKCS #11 errors, such as a lost session, are thrown.
      if (isError(error) && error.message.startsWith('CKR_')) throw error
    }
  }
  return keys
}

export const factsOf = (key: P11Key): TokenKeyFacts => ({
  label: key.algorithm.label,
  id: idOf(key),
  kind: kindOf(key),
  extractable: attributeOf(key, EXTRACTABLE) !== false,
  bornInside: wasBornInside(key),
})

/** Lists the private and secret keys on the token, in the token's order. */
export const listTokenKeys = async (crypto: P11Crypto): Promise<readonly TokenKeyFacts[]> =>
  (await allKeys(crypto)).filter(({ type }) => type !== 'public').map(factsOf)

/**
 * Finds the one private or secret key that has this kind and matches `choice`.
 *
 * @throws `HSM_KEY_ABSENT` if no key or several keys match, `HSM_KEY_UNSAFE` if the key can be exported.
 */
export async function findTokenKey(crypto: P11Crypto, kind: TokenKeyKind, choice: TokenKeyChoice): Promise<P11Key> {
  const found = (await allKeys(crypto)).filter((key) => {
    // A field that the choice leaves out matches each key.
    const { label = key.algorithm.label, id = idOf(key) } = choice
    return key.type !== 'public' && kindOf(key) === kind && key.algorithm.label === label && idOf(key) === id
  })
  const [only, ...more] = found
  if (only === undefined)
    throw hsmError('HSM_KEY_ABSENT', `the HSM token has no such ${kind} key; look at its list of keys`)
  if (more.length > 0)
    throw hsmError('HSM_KEY_ABSENT', `the HSM token has ${found.length} such ${kind} keys; give the id of one`)
  if (!staysInside(only)) {
    throw hsmError(
      'HSM_KEY_UNSAFE',
      'the key on the HSM token is extractable, so copies may exist; generate a key with this package, and rotate to it',
    )
  }
  return only
}

/**
 * Returns the public key that belongs to a private key on the token, as DER SubjectPublicKeyInfo.
 *
 * @throws `HSM_KEY_ABSENT` if the token has no public key with the same id.
 */
export async function publicHalfOf(crypto: P11Crypto, privateKey: P11Key): Promise<Uint8Array<ArrayBuffer>> {
  const id = idOf(privateKey)
  const half = (await allKeys(crypto)).find((key) => key.type === 'public' && idOf(key) === id)
  if (half === undefined || id === '')
    throw hsmError(
      'HSM_KEY_ABSENT',
      'the HSM token has the private key, but not its public key; import the public key with the same id',
    )
  return new Uint8Array(await crypto.subtle.exportKey('spki', half))
}

/** Throws `HSM_KEY_EXISTS` if a key on the token has this label. A second key would make the label ambiguous. */
export async function checkLabelFree(crypto: P11Crypto, label: string): Promise<void> {
  if ((await allKeys(crypto)).some(({ algorithm }) => algorithm.label === label))
    throw hsmError(
      'HSM_KEY_EXISTS',
      'the HSM token already has a key with this label; open it, or choose another label',
    )
}

/**
 * Checks that a new key cannot be exported. Otherwise it deletes the key and throws `HSM_KEY_UNSAFE`. Some tokens
 * ignore the requested value of CKA_EXTRACTABLE.
 */
export async function keepIfSafe(crypto: P11Crypto, key: P11Key): Promise<void> {
  if (wasBornInside(key)) return
  await removeTokenKey(crypto, idOf(key))
  throw hsmError(
    'HSM_KEY_UNSAFE',
    'the HSM token generated an extractable key, which was deleted; configure it to generate non-extractable keys',
  )
}

/** Deletes all keys with this id, which includes both keys of a pair. Returns the number of deleted keys. */
export async function removeTokenKey(crypto: P11Crypto, id: string): Promise<number> {
  const objects = (await allKeys(crypto)).filter((key) => id !== '' && idOf(key) === id)
  for (const object of objects) await crypto.keyStorage.removeItem(object.id)
  return objects.length
}
