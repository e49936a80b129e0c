import { expect, it, vi } from 'vitest'
import { parseJoinToken } from '../../../packages/tokens/src/index.ts'
import { createJoinToken } from '../../../packages/tokens/src/join-token.ts'
import { seededRandom } from '../../support/seeded-random.ts'

const decoded = vi.hoisted((): Uint8Array[] => [])

vi.mock(import('@leastwise/base'), async (original) => {
  const real = await original()
  return {
    ...real,
    decodeJoinToken: (...words) => {
      const fields = real.decodeJoinToken(...words)
      decoded.push(fields.trustDigest, fields.secret)
      return fields
    },
  }
})

it('no copy of a parsed token’s secret stays in memory after the secret is wiped', () => {
  const trustDigest = new Uint8Array(32).fill(7)
  const { token, secret } = createJoinToken({ trustDigest, random: seededRandom(1) })
  const bytes = secret.expose((each) => Buffer.from(each))
  const parsed = parseJoinToken(token)
  expect(parsed.secret.expose((each) => bytes.equals(each))).toBe(true)
  parsed.secret[Symbol.dispose]()
  // The decoder has returned two buffers: the public digest and the secret.
  expect(decoded).toHaveLength(2)
  expect(decoded.map((each) => each.every((byte) => byte === 0))).toEqual([false, true])
})
