import { systemVerifier } from 'leastwise/identity/node'
import type { SyncSignatureVerifier } from 'leastwise/identity/parts'

const inLetters = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')

/** The platform's verifier, which is asked once for each key, text and signature: they have one answer. */
export function rememberingVerifier(): SyncSignatureVerifier {
  const answers = new Map<string, boolean>()
  return {
    verify: (key, algorithm, data, signature) => {
      const question = [key.keyType, inLetters(key.publicKey), algorithm, inLetters(signature), inLetters(data)].join()
      const answer = answers.get(question) ?? systemVerifier.verify(key, algorithm, data, signature)
      answers.set(question, answer)
      return answer
    },
  }
}
