export { webClock, webDigest, webRandom } from '@leastwise/base/web'
export { webVerifier } from '../verifying/web-verifier.ts'
export { createWebKey } from './signatures.ts'
