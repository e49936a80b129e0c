import { rootCertificates } from 'node:tls'
import { mintJoinToken, redeemJoinToken, type TokenEvent, type TokenRegistry, tokenRegistry } from 'leastwise/tokens'
import { type JoinTokenOptions, systemDigest, systemRandom } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../support/seeded-random.ts'

const [ROOT, NEXT_ROOT] = rootCertificates as [string, string]
const HOUR_MS = 3_600_000
const PORTS = { trustBundle: ROOT, now: Date.UTC(2030, 0, 1), random: systemRandom, digest: systemDigest }

const csrOf = (key: number) => ({ publicKey: Uint8Array.of(key) })
/** The events pass through JSON, as in the database of a host. */
const apply = (events: readonly object[], registry = tokenRegistry.initial): TokenRegistry =>
  (JSON.parse(JSON.stringify(events)) as TokenEvent[]).reduce(tokenRegistry.evolve, registry)
const mint = (terms: JoinTokenOptions = { role: 'worker' }, more = {}) =>
  mintJoinToken(tokenRegistry.initial, terms, { ...PORTS, ...more })
const redeem = (registry: TokenRegistry, token: string | Uint8Array, more = {}) =>
  redeemJoinToken(registry, token, { ...PORTS, csr: csrOf(1), ...more })

describe('mintJoinToken and redeemJoinToken', () => {
  it('admit one key within one hour, which may repeat its join', () => {
    const { id, token, events } = mint({ role: 'worker', zone: 'eu' })
    const joined = redeem(apply(events), token)
    expect(joined).toMatchObject({ role: 'worker', zone: 'eu', tokenId: id })
    const used = apply([...events, ...joined.events])
    expect(redeem(used, token)).toEqual({ ...joined, events: [] })
    expect(() => redeem(used, token, { csr: csrOf(2) })).toThrowCode('TOKEN_EXHAUSTED')
    expect(() => redeem(apply(events), token, { now: PORTS.now + HOUR_MS })).toThrowCode('TOKEN_EXPIRED')
  })

  it('depend only on their arguments, and put no secret into an event', () => {
    const run = () => {
      const random = seededRandom(1)
      const { token, events } = mint(undefined, { random })
      return { token, events: [...events, ...redeem(apply(events), token, { random }).events] }
    }
    const first = run()
    expect(run()).toEqual(first)
    expect(JSON.stringify(first.events)).not.toContain(first.token.split('-')[3])
  })

  it.each([-1, PORTS.now + 0.5])('refuse the time %d, which no stored event may have', (now) => {
    const { token, events } = mint()
    expect(() => redeem(apply(events), token, { now })).toThrow('now must be an integer')
  })

  it('refuse any other string', () => {
    const registry = apply(mint().events)
    expect(() => redeem(registry, 'let me in')).toThrowCode('TOKEN_MALFORMED')
    expect(() => redeem(registry, mint().token)).toThrowCode('TOKEN_UNKNOWN')
  })

  it('refuse a token of the former root, also with the digest of the new one', () => {
    const { token, events } = mint()
    const rotated = { trustBundle: NEXT_ROOT }
    const edited = token.split('-').with(2, mint(undefined, rotated).token.split('-')[2]!).join('-')
    expect(() => redeem(apply(events), token, rotated)).toThrowCode('CA_DIGEST_MISMATCH')
    expect(() => redeem(apply(events), edited, rotated)).toThrowCode('TOKEN_REVOKED')
  })

  it.each([undefined, null])('refuse a token whose stored bundleHash is %s, and say why', (bundleHash) => {
    const { token, events } = mint()
    expect(() => redeem(apply(events.map((event) => ({ ...event, bundleHash }))), token)).toThrow(/has no bundleHash/)
  })

  it('read a token and a bundle from files of Windows', () => {
    const { token, events } = mint()
    const asFile = (text: string) => Buffer.from(`\uFEFF${text}\n`.replaceAll('\n', '\r\n'))
    expect(redeem(apply(events), asFile(token), { trustBundle: asFile(ROOT) }).role).toBe('worker')
  })

  it.each([
    [{ trustBundle: 'ca.pem' }, /holds no certificate/],
    [{ trustBundle: undefined }, /JoinToken.*trustBundle/],
    [{ random: undefined }, /JoinToken.*random/],
    [{ digest: undefined }, /JoinToken.*digest/],
    [{ now: undefined }, /now must be/],
  ])('name the wrong option in %o', (options, message) => {
    const { token, events } = mint()
    expect(() => mint(undefined, options)).toThrow(message)
    expect(() => redeem(apply(events), token, options)).toThrow(message)
  })

  it('name a misspelt term, missing options, and a request that is not parsed', () => {
    expect(() => mint({ role: 'worker', ttlMs: 1 } as never)).toThrow(/ttlMs/)
    expect(() => mintJoinToken(tokenRegistry.initial, { role: 'worker' }, undefined as never)).toThrow(/mintJoinToken/)
    expect(() => redeem(tokenRegistry.initial, mint().token, { csr: 'PEM' })).toThrow(
      /csr must be a result of parseCsr/,
    )
  })
})

it('a repeated prune changes nothing, but the revocation of an unknown token throws', () => {
  const { id, events } = mint()
  const now = PORTS.now + HOUR_MS
  const prune = tokenRegistry.decide(apply(events), { type: 'prune', now })
  expect(prune).toHaveLength(1)
  expect(apply([...events, ...prune, ...prune])).toEqual(apply([...events, ...prune]))
  expect(() => apply([{ type: 'token-revoked', id, at: now }])).toThrow(TypeError)
})
