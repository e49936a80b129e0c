export { webClock, webRandom } from '@leastwise/base/web'
export { webCipherSuite } from './cipher-suite.ts'
export { webCryptoWrapper } from './extras/key-wrappers/web-crypto-wrapper.ts'
