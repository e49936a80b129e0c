import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import type { CipherSuite } from 'leastwise/raftlog'

const MOST = 10_000
const inLetters = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')
const known = new Map<string, Uint8Array>()

/**
 * Node's cipher suite with a cache of derived keys. The tests open a directory thousands of times with the same keys.
 */
export const rememberingSuite: CipherSuite = {
  ...nodeCipherSuite,
  hkdf: (key, salt, info, length) => {
    const question = [key, salt, info].reduce((text, part) => `${text}${part.length}:${inLetters(part)}`, `${length} `)
    const derived = known.get(question) ?? nodeCipherSuite.hkdf(key, salt, info, length)
    if (known.size >= MOST) known.clear()
    // The caller may wipe the result.
    known.set(question, derived.slice())
    return derived.slice()
  },
}
