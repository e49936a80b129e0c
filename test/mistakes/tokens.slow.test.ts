import {
  findToken,
  listTokens,
  mintJoinToken,
  redeemJoinToken,
  type TokenEvent,
  type TokenRegistry,
  tokenRegistry,
} from 'leastwise/tokens/parts'
import { expect, it } from 'vitest'
import { DAY_MS, digest, HOUR_MS, LIMITS, manager, now, otherRoot, random, root, worker } from './support/cluster.ts'
import { decision } from './support/decision.ts'
import { IN_SECONDS } from './support/reasons.ts'

const { initial, decide, evolve } = tokenRegistry
const minting = { now, random, digest, trustBundle: root.pem }
const joining = { ...minting, csr: worker.csr }
const { token, id, events } = mintJoinToken(initial, { role: 'worker' }, minting)
const minted = events[0] as TokenEvent & { type: 'token-minted' }
const live = evolve(initial, minted)
const used = redeemJoinToken(live, token, { ...joining, csr: manager.csr }).events[0]!
const revoked = decide(live, { type: 'revoke', id, now })[0]!
const redeem = (state: TokenRegistry, afterMs = 0) => redeemJoinToken(state, token, { ...joining, now: now + afterMs })

for (const [what, change] of Object.entries({
  'an expired token': { now: now + DAY_MS },
  'a revoked token': { state: evolve(live, revoked) },
  'a used token': { state: evolve(live, used) },
  'an unknown token': { state: initial },
  'the token of another root': { trustBundle: otherRoot.pem },
}))
  decision(`redeemJoinToken refuses ${what}`, {
    bad: { state: live, token, ...joining, ...change },
    good: { state: live, ...joining },
    run: ({ state, token: text, ...options }) => redeemJoinToken(state, text, options),
    foreign: LIMITS,
    accepts: 'now' in change ? IN_SECONDS : {},
  })

decision('findToken finds no expired token', {
  bad: { state: live, now: now + DAY_MS },
  good: { now },
  run: (given) => findToken(given.state, minted.secretHash, given.now),
  accepts: IN_SECONDS,
})

decision('mintJoinToken makes no token that outlives its terms', {
  bad: { role: 'worker' as const, lifetimeMs: 1000 },
  good: { lifetimeMs: HOUR_MS },
  run: (terms) => mintJoinToken(initial, terms, minting).expiresAt !== now + 1000,
  accepts: { 'lifetimeMs: omitted, undefined': 'optional' },
})

decision('a token from a stored event expires', {
  bad: minted,
  good: { expiresAt: new Date(now + 2 * DAY_MS).toISOString() },
  run: (event) => redeem(evolve(initial, event), DAY_MS),
  accepts: { 'expiresAt: null, omitted, undefined, misspelt': 'droppedNull' },
})

decision('a token from a stored event is used up', {
  bad: minted,
  good: { maxUses: '2' },
  run: (event) => redeem([event, used].reduce(evolve, initial)),
  accepts: { 'maxUses: null, omitted, undefined, misspelt': 'droppedNull' },
})

for (const event of [used, revoked])
  decision(`a stored event ${event.type} ends its token`, {
    bad: { event },
    good: { event: { type: 'tokens-pruned', ids: [], at: now } },
    run: (given) => redeem(JSON.parse(JSON.stringify(evolve(live, given.event))) as TokenRegistry),
    nested: ['event'],
  })

const next = mintJoinToken(initial, { role: 'worker' }, minting).events[0] as typeof minted

for (const overlapMs of [0, 1000]) {
  const terms = { id: next.id, secretHash: next.secretHash, ttlMs: HOUR_MS, maxUses: 1 }
  const rotation = { type: 'rotate', role: 'worker', now, overlapMs, ...terms } as const

  decision(`a rotation with an overlap of ${overlapMs} ms ends the former token`, {
    bad: rotation,
    good: { overlapMs: HOUR_MS },
    run: (command) => redeem(decide(live, command).reduce(evolve, live), 2000),
  })

  decision(`a stored rotation with an overlap of ${overlapMs} ms ends the former token`, {
    bad: decide(live, rotation)[0] as TokenEvent & { type: 'tokens-retired' },
    good: { role: 'manager' },
    run: (event) => redeem(evolve(live, event), 2000),
  })

  it(`a rotation with an overlap of ${overlapMs} ms ends a token whose snapshot has its expiry as text`, () => {
    const asText = (name: string, value: unknown) =>
      name === 'expiresAt' ? new Date(Number(value)).toISOString() : value
    const snapshot = JSON.parse(JSON.stringify(live, asText)) as TokenRegistry
    expect(listTokens(snapshot, now)[0]?.state).toBe('live')
    expect(listTokens(snapshot, now + DAY_MS)[0]?.state).toBe('expired')
    const rotated = decide(snapshot, rotation)
    expect(rotated[0]?.at).toBe(now)
    expect(() => redeem(rotated.reduce(evolve, snapshot), 2000)).toThrowCode(
      overlapMs === 0 ? 'TOKEN_REVOKED' : 'TOKEN_EXPIRED',
    )
  })
}
