import { systemDigest } from '@leastwise/identity/node'

/** Whether a text is a SHA-256 in hex. */
export const isFingerprint = (text: string): boolean => /^[0-9a-f]{64}$/i.test(text)

/**
 * By what operators sign for a manager: SHA-256 of its public key, lower-case hex.
 *
 * @param publicKey - SubjectPublicKeyInfo, DER.
 */
export const keyFingerprint = (publicKey: Uint8Array): string =>
  Buffer.from(systemDigest.sha256(publicKey)).toString('hex')
