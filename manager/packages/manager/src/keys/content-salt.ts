import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'

const SALT_BYTES = 32

/**
 * Returns the salt for a key that encrypts only `plain`. A restored virtual machine repeats its random bytes, so the
 * salt also depends on the content.
 */
export const createContentSalt = (secret: Uint8Array, plain: Uint8Array): Uint8Array =>
  nodeCipherSuite.hkdf(secret, systemRandom.bytes(SALT_BYTES), nodeCipherSuite.sha256(plain), SALT_BYTES)
