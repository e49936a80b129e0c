import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import { sha1 } from '../../../../packages/identity/src/issuing/sha1.ts'

it('sha1 agrees with node:crypto for every length around the block boundaries', () => {
  for (let length = 0; length < 200; length += 1) {
    const bytes = Uint8Array.from({ length }, (_, at) => (at * 7 + length) & 0xff)
    expect(Buffer.from(sha1(bytes)).toString('hex')).toBe(createHash('sha1').update(bytes).digest('hex'))
  }
})
