export { webClock, webRandom } from '@leastwise/base/web'
export type { WebCryptoWrapperOptions } from '../extras/key-wrappers/web-crypto.ts'
// These calls use types of the pure entry point. This line loads it, so that a wrapper's declarations can name them.
export type {} from '../index.ts'
export { webCipherSuite } from './cipher-suite.ts'
export { webCryptoWrapper } from './extras/key-wrappers/web-crypto-wrapper.ts'
