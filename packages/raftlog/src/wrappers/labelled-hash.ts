import { concatBytes } from '@leastwise/base'
import { hash512 } from '../keys/secretbox.ts'

const text = new TextEncoder()

/**
 * Returns the first `length` bytes of SHA-512(label ‖ 0 ‖ parts). For a given label, every part but the last must have
 * a fixed length, so that different lists of parts never give the same input.
 */
export function labelledHash(label: string, parts: readonly Uint8Array[], length: number): Uint8Array<ArrayBuffer> {
  const input = concatBytes([text.encode(label), Uint8Array.of(0), ...parts])
  const full = hash512(input)
  input.fill(0)
  const hash = full.slice(0, length)
  full.fill(0)
  return hash
}
