import { inspect } from 'node:util'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { createJoinToken } from '@leastwise/tokens/join-token.ts'
import { hashTokenSecret } from '@leastwise/tokens/token-hash.ts'
import { trustDigestOf } from '@leastwise/tokens/trust-digest.ts'
import {
  createUnlockKey,
  formatUnlockKey,
  parseJoinToken,
  parseUnlockKey,
  TokenError,
  TokenSecret,
  tokenRegistry,
  UnlockKey,
} from 'leastwise/tokens'
import { describe, expect, it } from 'vitest'
import { parseJoinToken as parseJoinTokenStrictly } from '../../../packages/tokens/src/join-token.ts'
import { parseUnlockKey as parseUnlockKeyStrictly } from '../../../packages/tokens/src/unlock-key.ts'
import { seededRandom } from '../../support/seeded-random.ts'
import { thrownBy } from '../../support/thrown-by.ts'
import { toHex } from './vectors.ts'

// The tests search the output for these marked bytes, in every form in which they could leak.
const MARK = new TextEncoder().encode('MARKED-16-BYTES!')
const MARK_32 = new TextEncoder().encode('MARKED-32-BYTES!MARKED-32-BYTES!')
const deepInspect = (value: unknown): string => inspect(value, { depth: 20, showHidden: true, getters: true })
const formsOf = (value: unknown): string =>
  [
    deepInspect(value),
    inspect(value),
    JSON.stringify(value),
    String(value),
    deepInspect({ ...(value as object) }),
  ].join('\n')
const tokenFor = (secret: Uint8Array) =>
  createJoinToken({ trustDigest: new Uint8Array(32), random: { bytes: () => Uint8Array.from(secret) } })

describe.each([
  ['token secret', () => new TokenSecret(MARK), MARK],
  ['unlock key', () => new UnlockKey(MARK_32), MARK_32],
] as const)('%s', (kind, make, bytes) => {
  it('prints as its kind', () => {
    const secret = make()
    expect(`${secret.toString()} ${JSON.stringify({ secret })} ${inspect({ secret })}`).toBe(
      `[${kind}] {"secret":"[${kind}]"} { secret: [${kind}] }`,
    )
    expect(formsOf(secret)).not.toContain('MARKED')
    expect(formsOf(secret)).not.toContain(toHex(bytes))
    expect(Reflect.ownKeys(secret)).toEqual([])
  })

  it('copies its bytes, and does not wipe the caller’s buffer', () => {
    const mine = Uint8Array.from(bytes)
    const secret = kind === 'unlock key' ? new UnlockKey(mine) : new TokenSecret(mine)
    secret[Symbol.dispose]()
    expect(mine).toEqual(Uint8Array.from(bytes))
  })

  it('is wiped on disposal, and is not usable afterwards', () => {
    const secret = make()
    let live: Uint8Array = new Uint8Array(0)
    secret.expose((view) => {
      live = view
    })
    expect(toHex(live)).toBe(toHex(bytes))
    expect(secret.isOpen).toBe(true)
    secret[Symbol.dispose]()
    secret[Symbol.dispose]()
    expect(live.every((byte) => byte === 0)).toBe(true)
    expect(secret.isOpen).toBe(false)
    expect(() => secret.expose((view) => view.length)).toThrow(TypeError)
  })

  it('is wiped at the end of its scope', () => {
    const outer = make()
    {
      using inner = outer
      expect(inner.isOpen).toBe(true)
    }
    expect(outer.isOpen).toBe(false)
  })
})

describe('the code that handles a secret', () => {
  it('a parsed token shows its parts but neither secret nor text', () => {
    const made = tokenFor(MARK)
    const secretDigits = made.token.slice(-25)
    for (const value of [made, parseJoinToken(made.token)]) {
      const forms = formsOf(value)
      expect(forms).toContain('[token secret]')
      expect(forms).not.toContain(secretDigits)
      expect(forms).not.toContain(toHex(MARK))
    }
  })

  it('wipes the bytes that it drew from the random source', () => {
    const drawn: Uint8Array[] = []
    const random = {
      bytes: (length: number) => {
        const bytes = new Uint8Array(length).fill(0xab)
        drawn.push(bytes)
        return bytes
      },
    }
    createJoinToken({ trustDigest: new Uint8Array(32), random })
    createUnlockKey(random)
    expect(drawn.flatMap((bytes) => [...bytes]).every((byte) => byte === 0)).toBe(true)
  })

  it('no error message repeats the refused input', () => {
    const { token } = tokenFor(MARK)
    const key = formatUnlockKey(new UnlockKey(MARK_32))
    const inputs = [
      `${token} `,
      token.slice(0, -1),
      token.toUpperCase(),
      `${token.slice(0, -25)}${'z'.repeat(25)}`,
      `SWMTKN-7${token.slice(8)}`,
    ]
    const keys = [`${key}=`, key.slice(0, -1), `${key.slice(0, -1)}/`, key.toLowerCase()]
    const refusals = [
      ...inputs.flatMap((text) => [() => parseJoinTokenStrictly(text), () => parseJoinToken(`${text.trim()}00`)]),
      ...keys.flatMap((text) => [() => parseUnlockKeyStrictly(text), () => parseUnlockKey(`${text.slice(0, 45)}\n`)]),
    ]
    for (const refuse of refusals) {
      const error = thrownBy(refuse)
      expect(error).toBeInstanceOf(TokenError)
      const shown = `${deepInspect(error)} ${JSON.stringify(error)}`.toLowerCase()
      for (const secret of [token.slice(-25, -5), key.slice(12, 40), 'zzzzz'])
        expect(shown).not.toContain(secret.toLowerCase())
    }
  })

  it('the registry holds no secret, in any form, nor do its events', () => {
    const made = tokenFor(MARK)
    const id = 'hvy0lj3x0b883f8e30fyp2172'
    const secretHash = hashTokenSecret(made.secret, systemDigest)
    const mint = { type: 'mint', id, role: 'worker', secretHash, now: 1, ttlMs: null, maxUses: null } as const
    const events = tokenRegistry.decide(tokenRegistry.initial, mint)
    const state = events.reduce(tokenRegistry.evolve, tokenRegistry.initial)
    const shown = deepInspect([events, state]) + JSON.stringify([events, state])
    expect(shown).toContain(secretHash)
    for (const form of [made.token.slice(-25), toHex(MARK), 'MARKED']) expect(shown).not.toContain(form)
    // The stored hash also differs from the plain SHA-256 of the secret.
    expect(toHex(trustDigestOf(MARK, systemDigest))).not.toBe(secretHash)
  })

  it('two tokens never share a secret', () => {
    const random = seededRandom(11)
    const tokens = Array.from({ length: 100 }, () => createJoinToken({ trustDigest: new Uint8Array(32), random }).token)
    expect(new Set(tokens).size).toBe(100)
  })
})
