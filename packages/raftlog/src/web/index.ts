export { webClock } from '@leastwise/base/web/clock.ts'
export { webRandom } from '@leastwise/base/web/random.ts'
// These calls use types of the pure entry point. This line loads it, so that a wrapper's declarations can name them.
export type {} from '../index.ts'
export type { WebCryptoWrapperOptions } from '../wrappers/web-crypto.ts'
export { webCipherSuite } from './cipher-suite.ts'
export { webCryptoWrapper } from './web-crypto-wrapper.ts'
