import { webRandom } from '@leastwise/base/web'
import { createWebCryptoWrapper, type WebCryptoWrapperOptions } from '../../../extras/key-wrappers/web-crypto.ts'
import type { KeyWrapper } from '../../../ports.ts'

/** Creates a key wrapper that encrypts keys with an AES-GCM key of Web Crypto. That key need not be extractable. */
export const webCryptoWrapper = <Key>(options: WebCryptoWrapperOptions<Key>): KeyWrapper =>
  createWebCryptoWrapper(options, webRandom)
