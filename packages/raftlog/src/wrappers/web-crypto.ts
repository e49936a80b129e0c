import {
  checkBytes,
  concatBytes,
  equalBytes,
  OBJECT,
  optional,
  ownWrapper,
  type Rules,
  readOptions,
  STRING,
  shortText,
  u8,
  u32,
} from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import { TAG_BYTES } from '../format/file-header.ts'
import { MAX_WRAPPED_BYTES } from '../keys/keyring.ts'
import { RANDOM } from '../port-rules.ts'
import type { KeyWrapper, RandomSource } from '../ports.ts'

/** The AES-GCM parameters that are passed to Web Crypto's `encrypt` and `decrypt`. */
export interface AesGcmParameters {
  readonly name: 'AES-GCM'
  readonly iv: Uint8Array<ArrayBuffer>
  readonly additionalData: Uint8Array<ArrayBuffer>
  readonly tagLength: 128
}

/**
 * The two methods of Web Crypto's `SubtleCrypto` that `webCryptoWrapper` uses. Pass `crypto.subtle`, or the
 * implementation for a hardware security module (HSM).
 */
export interface SubtleWrapping<Key> {
  readonly encrypt: (algorithm: AesGcmParameters, key: Key, data: Uint8Array<ArrayBuffer>) => Promise<ArrayBuffer>
  readonly decrypt: (algorithm: AesGcmParameters, key: Key, data: Uint8Array<ArrayBuffer>) => Promise<ArrayBuffer>
}

/** Options of {@link webCryptoWrapper}. */
export interface WebCryptoWrapperOptions<Key> {
  readonly subtle: SubtleWrapping<Key>
  /** A 256-bit AES-GCM key with the usages `encrypt` and `decrypt`. It should not be extractable. */
  readonly key: Key
  /**
   * A name that distinguishes this key from others: 1 to 63 characters of `a-z`, `0-9` and `-`. It is stored and
   * authenticated with each wrapped key, so it must never change. The key's id in the HSM is a good choice.
   */
  readonly name: string
  /** The source of random bytes. Default: the platform's secure generator. */
  readonly random?: RandomSource
}

const WRAPPER_OPTIONS: Rules<WebCryptoWrapperOptions<unknown>> = {
  subtle: OBJECT,
  key: OBJECT,
  name: STRING,
  random: optional(RANDOM),
}

const NAME = /^[a-z0-9-]{1,63}$/
const PROBE_BYTES = 32

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - Web Crypto, as in an HSM | `web-crypto-` and a name | `LWHT` ‖ version(1) ‖ length(1) name ‖ iv(12) ‖ AES-256-GCM
//   of the key ‖ tag(16). All before the iv is associated data
const MARK = 0x4c574854 // "LWHT"
const VERSION = 1
/** NIST SP 800-38D section 8.2.2. */
const IV_BYTES = 12

const unreachable = (error: unknown): RaftLogError =>
  new RaftLogError('KEEPER_UNREACHABLE', 'the key provider failed; check that its HSM token is present and open', {
    cause: error,
  })

/** Implements `webCryptoWrapper` for Node and for browsers. The two differ only in their default random source. */
export function createWebCryptoWrapper<Key>(
  options: WebCryptoWrapperOptions<Key>,
  defaultRandom: RandomSource,
): KeyWrapper {
  const { subtle, key, name, random = defaultRandom } = readOptions('webCryptoWrapper', options, WRAPPER_OPTIONS)
  if (!NAME.test(name)) throw new RangeError('name must be 1 to 63 of a-z, 0-9 and -')
  const head = concatBytes([u32(MARK), u8(VERSION), shortText(name)])
  const sealedAt = head.length + IV_BYTES

  const parameters = (iv: Uint8Array<ArrayBuffer>): AesGcmParameters => ({
    name: 'AES-GCM',
    iv,
    additionalData: head.slice(),
    tagLength: 128,
  })
  const decrypt = async (iv: Uint8Array<ArrayBuffer>, sealed: Uint8Array): Promise<Uint8Array<ArrayBuffer>> =>
    new Uint8Array(await subtle.decrypt(parameters(iv), key, new Uint8Array(sealed)))

  const wrap = async (plain: Uint8Array): Promise<Uint8Array<ArrayBuffer>> => {
    checkBytes('key', plain)
    if (sealedAt + plain.length + TAG_BYTES > MAX_WRAPPED_BYTES)
      throw new RaftLogError(
        'KEEPER_WRAPPING_TOO_LARGE',
        'wrapped key does not fit into a key ring; wrap a shorter one',
      )
    const own = new Uint8Array(plain)
    let again: Uint8Array | null = null
    try {
      const iv = random.bytes(IV_BYTES)
      const sealed = new Uint8Array(await subtle.encrypt(parameters(iv), key, own))
      again = await decrypt(iv, sealed)
      if (sealed.length !== own.length + TAG_BYTES || !equalBytes(again, own)) {
        throw new RaftLogError(
          'KEEPER_ANSWER_INVALID',
          'the key provider cannot unwrap what it wrapped; check that its key is an AES-GCM key',
        )
      }
      return concatBytes([head, iv, sealed])
    } catch (error) {
      throw error instanceof RaftLogError ? error : unreachable(error)
    } finally {
      own.fill(0)
      again?.fill(0)
    }
  }

  return ownWrapper({
    id: `web-crypto-${name}`,
    wrap,
    unwrap: async (wrapped) => {
      const keyBytes = wrapped.length - sealedAt - TAG_BYTES
      if (keyBytes < 0 || wrapped.length > MAX_WRAPPED_BYTES) return null
      if (!equalBytes(wrapped.subarray(0, head.length), head)) return null
      try {
        const plain = await decrypt(new Uint8Array(wrapped.subarray(head.length, sealedAt)), wrapped.subarray(sealedAt))
        if (plain.length === keyBytes) return plain
      } catch {
        // Either the data is not authentic, or the provider has failed. In the second case, the `wrap` below throws.
      }
      await wrap(random.bytes(PROBE_BYTES))
      return null
    },
  })
}
