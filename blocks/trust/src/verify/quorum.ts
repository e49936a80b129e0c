import { isVerified } from '@leastwise/base'
import type { Metadata, Signers } from '../metadata.ts'

/** Counts the distinct keys with a valid signature, up to the threshold. A key with several ids counts once. */
export function countSigners({ signed, signatures }: Metadata, { keys, threshold }: Signers): number {
  const counted = new Set<string>()
  for (const { keyId, bytes } of signatures) {
    if (counted.size >= threshold) break
    const key = keys.get(keyId)
    if (
      key !== undefined &&
      !counted.has(key.fingerprint) &&
      isVerified(key.verify(signed, bytes), "a key's function verify")
    )
      counted.add(key.fingerprint)
  }
  return counted.size
}

/** Whether the metadata has valid signatures from at least `threshold` distinct keys. */
export const isSignedBy = (metadata: Metadata, signers: Signers): boolean =>
  countSigners(metadata, signers) >= signers.threshold
