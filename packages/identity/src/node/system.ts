export { systemClock, systemDigest, systemRandom } from '@leastwise/base/node'
