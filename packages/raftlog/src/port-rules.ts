// The rules for the options that several calls of this package take.

import { having, OBJECT, optional, type Rule } from '@leastwise/base'

export const KEYS: Rule = having('load', '{ load, save }, such as fileKeyStore(path) from leastwise/raftlog/node')
export const WRAPPER: Rule = having('unwrap', 'a key wrapper, such as unlockKeyWrapper gives')
export const SUITE: Rule = having('aead', 'a cipher suite, such as nodeCipherSuite from leastwise/raftlog/node')
export const RANDOM: Rule = having('bytes', 'a random source, such as systemRandom from leastwise/raftlog/node')
export const CLOCK: Rule = having('now', 'a clock, such as systemClock from leastwise/raftlog/node')
export const FILES: Rule = having('list', 'the files of a log, such as nodeFiles gives')
export const SIGNAL: Rule = optional({ ...OBJECT, expected: 'an AbortSignal' })

/** The call itself checks the range, and throws a `RangeError`. */
export const ANY_NUMBER: Rule = { expected: 'a number', test: (value) => typeof value === 'number' }
export const BIGINT: Rule = { expected: 'a bigint', test: (value) => typeof value === 'bigint' }
