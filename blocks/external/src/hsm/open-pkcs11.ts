// Implements `openPkcs11`, which signs and wraps keys inside a hardware security module (HSM). In this folder, a token
// is the HSM's container of keys, as in PKCS #11, and not a join token.
//
// A `P11Crypto` is one session on the token, with methods in the style of Web Crypto. `turns.use` passes the current
// session to each operation. The session may be lost and replaced, so a signer remembers its key by the id.

import {
  copyWithKeys,
  FUNCTION,
  limit,
  OBJECT,
  oneOf,
  optional,
  type Rule,
  type Rules,
  readOptions,
  STRING,
  textRule,
  WHOLE_NUMBER,
} from '@leastwise/base'
import { type SubtleSigning, webCryptoSigner } from '@leastwise/identity/issuing/web-crypto-signer.ts'
import type { Signer } from '@leastwise/identity/ports.ts'
import { hsmError } from './p11-failure.ts'
import { type LoadP11, loadP11 } from './p11-library.ts'
import type { P11Crypto, P11Key } from './p11-shape.ts'
import {
  checkLabelFree,
  factsOf,
  findTokenKey,
  keepIfSafe,
  listTokenKeys,
  publicHalfOf,
  removeTokenKey,
  type TokenKeyChoice,
  type TokenKeyFacts,
  type TokenKeyKind,
} from './token-keys.ts'
import type { TokenChoice } from './token-session.ts'
import { openTurns, type PinSource, type TokenTurns } from './token-turns.ts'

/** Options of {@link openPkcs11}: the HSM's library, the token and the PIN. */
export interface Pkcs11Options {
  /**
   * The path of the PKCS #11 library of the HSM, such as `/usr/lib/softhsm/libsofthsm2.so`. The library is native code
   * that runs in this process.
   */
  readonly library: string
  /** Selects the token. Give at least one field. Exactly one token must match all given fields. */
  readonly token: TokenChoice
  /**
   * The user PIN, or a function that returns it. The function is called again when a lost session is reopened, so the
   * PIN need not stay in memory. It must not wait for an operation of the same token.
   */
  readonly pin: PinSource
}

/** A signer whose private key is inside an HSM token. */
export interface TokenSigner extends Signer {
  readonly facts: TokenKeyFacts
}

/** Identifies a key on an HSM token. It contains no key material, and works only with that token. */
export interface TokenKeyHandle {
  readonly id: string
}

/** AES-GCM parameters as Web Crypto takes them. */
export interface TokenAesParameters {
  readonly name: 'AES-GCM'
  readonly iv: Uint8Array
  readonly additionalData: Uint8Array
  readonly tagLength: 128
}

/**
 * An AES key inside an HSM token, with encryption methods in the style of Web Crypto. Pass it to `webCryptoWrapper` to
 * encrypt other keys.
 */
export interface TokenWrappingKey {
  readonly facts: TokenKeyFacts
  readonly key: TokenKeyHandle
  readonly subtle: {
    readonly encrypt: (
      algorithm: TokenAesParameters,
      key: TokenKeyHandle,
      data: Uint8Array<ArrayBuffer>,
    ) => Promise<ArrayBuffer>
    readonly decrypt: (
      algorithm: TokenAesParameters,
      key: TokenKeyHandle,
      data: Uint8Array<ArrayBuffer>,
    ) => Promise<ArrayBuffer>
  }
}

/**
 * An open HSM token. Its operations run one at a time. If the session is lost, it is reopened at most once for each
 * operation.
 */
export interface Pkcs11Token extends AsyncDisposable {
  readonly label: string
  readonly serialNumber: string
  /** Lists the private and secret keys on the token. */
  readonly listKeys: () => Promise<readonly TokenKeyFacts[]>
  /**
   * Generates a signing key that cannot be exported from the token. The default is P-256. After an error, list the keys
   * before you try again, because the key may have been created.
   */
  readonly createSigner: (options: {
    readonly label: string
    readonly keyType?: 'p256' | 'p384'
  }) => Promise<TokenSigner>
  /** Opens an existing signing key: P-256, P-384, P-521, or RSA of at least 2048 bits. */
  readonly openSigner: (choice: TokenKeyChoice) => Promise<TokenSigner>
  /** Generates an AES key of 256 bits that cannot be exported from the token. */
  readonly createWrappingKey: (options: { readonly label: string }) => Promise<TokenWrappingKey>
  /** Opens an existing AES key for wrapping other keys. */
  readonly openWrappingKey: (choice: TokenKeyChoice) => Promise<TokenWrappingKey>
  /**
   * Deletes a key, or both keys of a pair. This cannot be undone, and data that was encrypted with the key can no
   * longer be decrypted.
   */
  readonly removeKey: (id: string) => Promise<void>
  /** Waits for running operations, logs out, and closes the session. Later calls reject with `HSM_CLOSED`. */
  readonly close: () => Promise<void>
}

const CURVES = { p256: 'P-256', p384: 'P-384' } as const
const MAX_LABEL_LENGTH = 64

const LABEL: Rule = textRule(
  `a text of 1 to ${MAX_LABEL_LENGTH} characters`,
  (label) => label.length > 0 && label.length <= MAX_LABEL_LENGTH,
)

const PKCS11_OPTIONS: Rules<Pkcs11Options> = {
  library: STRING,
  token: OBJECT,
  pin: { expected: 'a string, or a function that returns one', test: (pin) => STRING.test(pin) || FUNCTION.test(pin) },
}

const TOKEN_CHOICE: Rules<TokenChoice> = {
  label: limit(STRING),
  serialNumber: limit(STRING),
  slot: limit(WHOLE_NUMBER),
}
const KEY_CHOICE: Rules<TokenKeyChoice> = { label: limit(STRING), id: limit(STRING) }

function checkChoice({ label, id }: TokenKeyChoice): void {
  if (label === undefined && id === undefined) throw new TypeError('give the label or the id of the key')
}

/** The key as it was last found, and the session in which that handle is valid. */
interface KnownKey {
  session: P11Crypto | null
  key: P11Key | null
}

/**
 * Returns the key with this id in the current session. It is looked up once per session, because its handle changes.
 */
async function keyInSession(crypto: P11Crypto, kind: TokenKeyKind, id: string, known: KnownKey): Promise<P11Key> {
  if (known.session === crypto && known.key !== null) return known.key
  known.key = await findTokenKey(crypto, kind, { id })
  // An AES key is read once more, to name the mode and the uses that Web Crypto will ask of it.
  if (kind === 'wrapping')
    known.key = await crypto.keyStorage.getItem(known.key.id, { name: 'AES-GCM' }, ['encrypt', 'decrypt'])
  known.session = crypto
  return known.key
}

function signerOf(turns: TokenTurns, facts: TokenKeyFacts, publicKey: Uint8Array): TokenSigner {
  const known: KnownKey = { session: null, key: null }
  const subtle: SubtleSigning<TokenKeyHandle> = {
    sign: async (algorithm, { id }, data) =>
      await turns.use('repeatable', async (crypto) => {
        const key = await keyInSession(crypto, 'signing', id, known)
        return await crypto.subtle.sign(algorithm, key, data)
      }),
  }
  return { ...webCryptoSigner({ subtle, privateKey: { id: facts.id }, publicKey }), facts }
}

function wrappingKeyOf(turns: TokenTurns, facts: TokenKeyFacts): TokenWrappingKey {
  const known: KnownKey = { session: null, key: null }
  const methodFor =
    (operation: 'encrypt' | 'decrypt'): TokenWrappingKey['subtle']['encrypt'] =>
    async (parameters, { id }, bytes) => {
      // The call may wait in the queue, so it works on a copy. The data may be a key, so `wipe` overwrites that copy.
      const [{ algorithm, data }, wipe] = copyWithKeys({ algorithm: parameters, data: bytes })
      const runInSession = async (crypto: P11Crypto): Promise<ArrayBuffer> => {
        const key = await keyInSession(crypto, 'wrapping', id, known)
        return await crypto.subtle[operation](algorithm, key, data)
      }
      return await turns.use('repeatable', runInSession).finally(wipe)
    }
  return { facts, key: { id: facts.id }, subtle: { encrypt: methodFor('encrypt'), decrypt: methodFor('decrypt') } }
}

/** Refuses a key without an id, because later operations find the key by its id. */
function checkId(facts: TokenKeyFacts): void {
  if (facts.id === '')
    throw hsmError('HSM_KEY_ABSENT', 'key has no id on the token; give it one with the tools of the HSM')
}

/** Does the same as {@link openPkcs11}, but loads the PKCS #11 package through `load`, which tests can replace. */
export async function openPkcs11With(options: Pkcs11Options, load: LoadP11): Promise<Pkcs11Token> {
  const { library, token: givenToken, pin } = readOptions('openPkcs11', options, PKCS11_OPTIONS)
  const token = readOptions('openPkcs11: token', givenToken, TOKEN_CHOICE)
  if (Object.keys(token).length === 0) throw new TypeError('give the label, the serial number or the slot of the token')
  const turns = await openTurns({ library, token, pin }, load)

  const findKeyFacts = async (kind: TokenKeyKind, given: TokenKeyChoice): Promise<TokenKeyFacts> => {
    const choice = readOptions(`the choice of a ${kind} key`, given, KEY_CHOICE)
    checkChoice(choice)
    const facts = await turns.use('repeatable', async (crypto) => factsOf(await findTokenKey(crypto, kind, choice)))
    checkId(facts)
    return facts
  }
  const openSigner = async (choice: TokenKeyChoice): Promise<TokenSigner> => {
    const facts = await findKeyFacts('signing', choice)
    const publicKey = await turns.use(
      'repeatable',
      async (crypto) => await publicHalfOf(crypto, await findTokenKey(crypto, 'signing', { id: facts.id })),
    )
    return signerOf(turns, facts, publicKey)
  }
  const openWrappingKey = async (choice: TokenKeyChoice): Promise<TokenWrappingKey> =>
    wrappingKeyOf(turns, await findKeyFacts('wrapping', choice))

  /**
   * Creates a key and returns its id. The check of the label and the creation are one queued operation, so no other
   * call can take the label in between.
   */
  const createKey = async (
    algorithm: { readonly name: string; readonly label: string; readonly [parameter: string]: string | number },
    usages: readonly string[],
  ): Promise<string> => {
    return await turns.use('once', async (crypto) => {
      await checkLabelFree(crypto, algorithm.label)
      // With `token`, the key outlasts the session. `sensitive` and the `false` for "extractable" keep it inside.
      const generated = await crypto.subtle.generateKey({ ...algorithm, token: true, sensitive: true }, false, usages)
      const key = 'privateKey' in generated ? generated.privateKey : generated
      await keepIfSafe(crypto, key)
      return factsOf(key).id
    })
  }

  return {
    label: turns.label,
    serialNumber: turns.serialNumber,
    listKeys: async () => await turns.use('repeatable', listTokenKeys),
    createSigner: async (wanted) => {
      const rules = { label: LABEL, keyType: optional(oneOf('p256', 'p384')) }
      const { label, keyType = 'p256' } = readOptions('token.createSigner', wanted, rules)
      const namedCurve = CURVES[keyType]
      const id = await createKey({ name: 'ECDSA', namedCurve, label }, ['sign', 'verify'])
      return await openSigner({ id })
    },
    openSigner,
    createWrappingKey: async (wanted) => {
      const { label } = readOptions('token.createWrappingKey', wanted, { label: LABEL })
      const algorithm = { name: 'AES-GCM', length: 256, label }
      return await openWrappingKey({ id: await createKey(algorithm, ['encrypt', 'decrypt']) })
    },
    openWrappingKey,
    removeKey: async (id) => {
      const removed = await turns.use('once', async (crypto) => await removeTokenKey(crypto, id))
      if (removed === 0) throw hsmError('HSM_KEY_ABSENT', 'the HSM token has no such key; look at its list of keys')
    },
    close: turns.close,
    [Symbol.asyncDispose]: turns.close,
  }
}

/**
 * Opens a token of a hardware security module (HSM) through PKCS #11, for keys that never leave the HSM. It needs the
 * optional peer dependency `node-webcrypto-p11`, with its addon built.
 *
 * New keys are sensitive and not extractable. If the token creates a key with other attributes, the key is deleted at
 * once. An existing key that can be exported is refused. Open a token once in each process and share it, because a PKCS
 * #11 login applies to the whole process. A refused PIN is not tried again, and the last attempt is reserved for an
 * operator. The library is loaded once and never finalized.
 *
 * Failures are {@link IdentityError}s, whose `retryable` says whether the same call may succeed later:
 *
 * - When opening, or when a lost session is reopened: `HSM_NOT_INSTALLED`, `HSM_LIBRARY_INVALID`, `HSM_TOKEN_ABSENT`,
 *   `HSM_PIN_REFUSED`, `HSM_BUSY`.
 * - Later: `HSM_KEY_ABSENT` (no key or several keys match), `HSM_KEY_EXISTS`, `HSM_KEY_UNSAFE`, `HSM_FAILED` (a fault
 *   of the token), `HSM_CLOSED`.
 *
 * Limits:
 *
 * - Signing keys can be P-256 or P-384. P-521 keys and RSA keys from 2048 bits can be opened, but not created. Ed25519
 *   is not supported.
 * - Wrapping keys use AES-256-GCM. They do not work with an HSM that generates the initialization vector itself, or
 *   that requires the PIN for each use.
 * - Each lookup reads all keys of the token, so use a separate token for Leastwise. Give each key and each token a
 *   unique label.
 * - A PIN from a file or a string is never used for the last attempt that the HSM allows. Only a `pin` that is a
 *   function is. Log in once with the HSM's own tool to reset the attempts.
 * - It is tested with SoftHSM 2, which lists only the tokens that existed when the process first used it. Run
 *   `npm run test:integration` before you rely on another library.
 *
 * ```ts
 * const token = await openPkcs11({ library, token: { label: 'cluster' }, pin }) // a process opens a token once
 * const signer = await token.createSigner({ label: 'root 2026' }) // later: openSigner
 * const { subtle, key, facts } = await token.createWrappingKey({ label: 'log' }) // later: openWrappingKey
 * const wrapper = webCryptoWrapper({ subtle, key, name: facts.id }) // use it in `anyOf` beside an unlock key
 * ```
 *
 * @throws TypeError if no token is selected, or if the PIN or a label has an invalid length.
 * @see PKCS #11 Cryptographic Token Interface, version 2.40
 */
export async function openPkcs11(options: Pkcs11Options): Promise<Pkcs11Token> {
  return await openPkcs11With(options, loadP11)
}
