import { systemDigest } from '@leastwise/identity/node'

/** Whether a string is a SHA-256 digest in hex. */
export const isFingerprint = (text: string): boolean => /^[0-9a-f]{64}$/i.test(text)

/**
 * The fingerprint for which operators sign a manager: SHA-256 of its public key, in lower-case hex.
 *
 * @param publicKey - SubjectPublicKeyInfo, DER.
 */
export const keyFingerprint = (publicKey: Uint8Array): string =>
  Buffer.from(systemDigest.sha256(publicKey)).toString('hex')
