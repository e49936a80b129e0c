import { systemRandom } from '@leastwise/base/node/crypto.ts'
import type { KeyWrapper } from '../ports.ts'
import { createWebCryptoWrapper, type WebCryptoWrapperOptions } from '../wrappers/web-crypto.ts'

/**
 * Creates a key wrapper that encrypts keys with an AES key of a Web Crypto provider. Usually that AES key is in a
 * hardware security module (HSM), and cannot be exported.
 *
 * The provider sees the data key. `wrap` decrypts its result as a test, so that it never returns a key that cannot be
 * unwrapped. Initialization vectors are random, which is safe for 2^32 calls of `wrap` with one key.
 *
 * Web Crypto reports wrong data and a failure of the provider in the same way. So after a failed decryption, `unwrap`
 * encrypts and decrypts a test value. If that works, the data was not wrapped with this key, and `unwrap` returns null.
 *
 * @returns The wrapper. Its id is `web-crypto-` followed by the name. Its methods reject with {@link RaftLogError}
 *   `KEEPER_UNREACHABLE` if the provider fails, and with `KEEPER_ANSWER_INVALID` if a test decryption gives other
 *   bytes.
 * @throws RangeError if the name is invalid.
 * @see NIST SP 800-38D section 8
 */
export const webCryptoWrapper = <Key>(options: WebCryptoWrapperOptions<Key>): KeyWrapper =>
  createWebCryptoWrapper(options, systemRandom)
