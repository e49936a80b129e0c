export { webDigest } from '@leastwise/base/web/digest.ts'
export { webRandom } from '@leastwise/base/web/random.ts'
