import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { systemRandom as identityRandom } from 'leastwise/identity/node'
import { systemRandom as logRandom } from 'leastwise/raftlog/node'
import { systemRandom as tokensRandom } from 'leastwise/tokens/node'
import { afterEach, describe, expect, it } from 'vitest'

const { randomFillSync } = crypto

afterEach(() => {
  crypto.randomFillSync = randomFillSync
  syncBuiltinESMExports()
})

/** From now on the system draws nothing but this byte, as a machine does that was set back and goes on another way. */
function drawOnly(byte: number): void {
  crypto.randomFillSync = <T extends ArrayBufferLike | NodeJS.ArrayBufferView>(target: T): T => {
    const { buffer, byteOffset, byteLength } = target as NodeJS.ArrayBufferView
    new Uint8Array(buffer, byteOffset, byteLength).fill(byte)
    return target
  }
  syncBuiltinESMExports()
}

describe('random bytes', () => {
  it.each([
    ['identity', identityRandom],
    ['raftlog', logRandom],
    ['tokens', tokensRandom],
  ])('of leastwise/%s are drawn when they are asked for, none lie ready in memory', (_, random) => {
    random.bytes(16)
    for (const byte of [1, 2, 3]) {
      drawOnly(byte)
      expect(random.bytes(16)).toEqual(new Uint8Array(16).fill(byte))
    }
  })
})
