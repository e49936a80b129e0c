import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import { createJoinToken } from '@leastwise/tokens/join-token.ts'
import { findToken, redemptionOf } from '@leastwise/tokens/registry/state.ts'
import { hashTokenSecret } from '@leastwise/tokens/token-hash.ts'
import {
  createId,
  findLeaks,
  formatUnlockKey,
  listTokens,
  TokenSecret,
  tokenRegistry,
  UnlockKey,
  verifyTrustBundle,
} from 'leastwise/tokens'
import { describe, expect, it } from 'vitest'
import { parseId } from '../../../packages/tokens/src/id.ts'

/** Passes a value that the compiler would refuse, as plain JavaScript can. */
const wrong = (value: unknown): never => value as never

const NOW = Date.UTC(2026, 10, 21)
const made = createJoinToken({ trustDigest: new Uint8Array(32), random: systemRandom })
const secretHash = hashTokenSecret(made.secret, systemDigest)
const id = createId(systemRandom)
const mint = { type: 'mint', id, role: 'worker', secretHash, now: NOW, ttlMs: 1000, maxUses: 1 } as const
const decide = (changes: object) => tokenRegistry.decide(tokenRegistry.initial, { ...mint, ...changes })
const registry = decide({}).reduce(tokenRegistry.evolve, tokenRegistry.initial)

describe('a value of a wrong type', () => {
  it.each<[string, () => unknown, string]>([
    ['text as an unlock key', () => new UnlockKey(wrong('k'.repeat(32))), 'bytes'],
    ['text as a token secret', () => new TokenSecret(wrong('s'.repeat(16))), 'bytes'],
    [
      'text as a digest',
      () => createJoinToken({ trustDigest: wrong('d'.repeat(32)), random: systemRandom }),
      'trustDigest',
    ],
    ['a number as a trust bundle', () => verifyTrustBundle(made, wrong(1), systemDigest), 'bundle'],
    ['a list as an id', () => parseId(wrong([id])), 'id'],
    ['an unknown role', () => decide({ role: 'admin' }), 'role'],
    ['no role', () => decide({ role: undefined }), 'role'],
    ['an unknown role in a rotation', () => decide({ type: 'rotate', overlapMs: 0, role: 'Worker' }), 'role'],
    ['a buffer as a hash', () => decide({ secretHash: Buffer.from(secretHash) }), 'a hash'],
    [
      'a buffer as the hash of a redeemed token',
      () => decide({ type: 'redeem', secretHash: Buffer.from(secretHash), publicKeyHash: secretHash, nodeId: id }),
      'a hash',
    ],
    [
      'a buffer as the hash of a public key',
      () => decide({ type: 'redeem', publicKeyHash: Buffer.from(secretHash), nodeId: id }),
      'a hash',
    ],
    ['a date as the time of a command', () => decide({ now: new Date(NOW) }), 'now'],
    ['a number as a zone', () => decide({ zone: 1 }), 'zone'],
    ['text as a duration', () => decide({ removeAfterMs: '1h' }), 'removeAfterMs'],
    ['no time for a lookup', () => findToken(registry, secretHash, wrong(undefined)), 'now'],
    ['no time for a list', () => listTokens(registry, wrong(undefined)), 'now'],
    ['text as the time of a redemption', () => redemptionOf(registry, secretHash, secretHash, wrong('now')), 'now'],
    ['an object to scan for leaks', () => findLeaks(wrong({ token: made.token })), 'text'],
  ])('gets a TypeError: %s', (_title, call, name) => {
    expect(call).toThrow(TypeError)
    expect(call).toThrow(`${name} must be`)
  })

  it('is converted without loss: an array of bytes', () => {
    const bytes = new Uint8Array(32).fill(7)
    expect(formatUnlockKey(new UnlockKey(wrong([...bytes])))).toBe(formatUnlockKey(new UnlockKey(bytes)))
    expect(createJoinToken({ trustDigest: wrong([...bytes]), random: systemRandom }).trustDigest).toEqual(bytes)
  })

  it('is accepted if the result is still right: a date as a time, and bytes as a text to scan', () => {
    expect(listTokens(registry, wrong(new Date(NOW + 1000)))[0]?.state).toBe('expired')
    expect(findLeaks(wrong(Buffer.from(made.token)))).toHaveLength(1)
    expect(findLeaks(wrong(new TextEncoder().encode(made.token)))).toHaveLength(1)
  })
})
