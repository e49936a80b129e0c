import { extractCredential } from '@leastwise/contract'

/**
 * The size limit for the input. An unlock key has 52 characters, but the input may be the whole output of the command
 * that printed the key.
 */
const MAX_UNLOCK_KEY_STDIN_BYTES = 4096

/** Reads the unlock key from standard input, in the form that the manager expects. */
export async function readUnlockKey(readInput: (maxBytes: number) => Promise<Uint8Array>): Promise<Uint8Array> {
  const input = await readInput(MAX_UNLOCK_KEY_STDIN_BYTES)
  const key = extractCredential('unlock key', input)
  input.fill(0)
  return new TextEncoder().encode(key)
}
