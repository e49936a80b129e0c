import { webRandom } from '@leastwise/base/web/random.ts'
import type { KeyWrapper } from '../ports.ts'
import { createWebCryptoWrapper, type WebCryptoWrapperOptions } from '../wrappers/web-crypto.ts'

/** Creates a key wrapper that encrypts keys with an AES-GCM key of Web Crypto. That key need not be extractable. */
export const webCryptoWrapper = <Key>(options: WebCryptoWrapperOptions<Key>): KeyWrapper =>
  createWebCryptoWrapper(options, webRandom)
