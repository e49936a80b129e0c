import { decodeText, typedCredential } from '../../system/typed-text.ts'

/** A key takes 52 letters; there may be the words of the command that showed it around it. */
const MAX_INPUT_BYTES = 4096

/** The unlock key on standard input, as the manager wants it. */
export async function typedUnlockKey(readInput: (maxBytes: number) => Promise<Uint8Array>): Promise<Uint8Array> {
  const input = await readInput(MAX_INPUT_BYTES)
  const key = typedCredential('unlock key', decodeText(input))
  input.fill(0)
  return new TextEncoder().encode(key)
}
