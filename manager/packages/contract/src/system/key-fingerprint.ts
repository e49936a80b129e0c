import { systemDigest } from '@leastwise/base/node/crypto.ts'

/** Whether a string is a SHA-256 digest in hex. */
export const isFingerprint = (text: string): boolean => /^[0-9a-f]{64}$/i.test(text)

/**
 * Returns the SHA-256 of a public key, in lower-case hex. Operators sign this fingerprint to approve a manager.
 *
 * @param publicKey - SubjectPublicKeyInfo, DER.
 */
export const keyFingerprint = (publicKey: Uint8Array): string =>
  Buffer.from(systemDigest.sha256(publicKey)).toString('hex')
