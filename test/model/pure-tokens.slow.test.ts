import { rootCertificates } from 'node:tls'
import * as fc from 'fast-check'
import { mintJoinToken, redeemJoinToken, type TokenError, type TokenEvent, tokenRegistry } from 'leastwise/tokens'
import {
  createManualClock,
  generateUnlockKey,
  memoryStore,
  openJoinTokens,
  systemDigest,
  systemRandom,
} from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import '../support/seeded-laws.ts'

const TERMS = fc.record(
  {
    role: fc.constantFrom('worker', 'manager'),
    zone: fc.constant('eu'),
    uses: fc.constantFrom(2, Infinity),
    lifetimeMs: fc.constantFrom(1000, 2000, Infinity),
  },
  { requiredKeys: ['role'] },
)
/** A number is the key of a machine that joins. */
const STEPS = fc.array(fc.constantFrom(1, 2, 3, 'wait', 'revoke', 'replace the root'))

async function outcomeOf(join: () => object): Promise<unknown> {
  try {
    const { role, zone } = (await Promise.resolve(join())) as Record<string, unknown>
    return { role, zone }
  } catch (error) {
    return (error as Partial<TokenError>).code ?? expect.fail(String(error))
  }
}

it('the pure functions of the tokens admit and refuse the same machines as the block', async () => {
  const property = fc.property(TERMS, STEPS, async (terms, steps) => {
    const clock = createManualClock({ now: Date.UTC(2030, 0, 1) })
    let trustBundle = rootCertificates[0]!
    let registry = tokenRegistry.initial
    const ports = () => ({ trustBundle, now: clock.now(), random: systemRandom, digest: systemDigest })
    const apply = <Result extends { readonly events: readonly TokenEvent[] }>(result: Result): Result => {
      registry = result.events.reduce(tokenRegistry.evolve, registry)
      return result
    }
    await using block = await openJoinTokens({
      store: memoryStore(),
      unlockKey: generateUnlockKey(),
      clock,
      trustBundle: () => trustBundle,
    })
    const created = await block.create(terms)
    const { id, token, ...minted } = apply(mintJoinToken(registry, terms, ports()))
    expect({ ...minted, id: created.id, token: created.token, events: undefined }).toEqual(created)

    for (const step of steps) {
      if (step === 'wait') await clock.advance(1000)
      else if (step === 'replace the root') trustBundle = rootCertificates[1]!
      else if (step === 'revoke') {
        await block.revoke(created.id)
        apply({ events: tokenRegistry.decide(registry, { type: 'revoke', id, now: clock.now() }) })
      } else {
        const publicKey = Uint8Array.of(Number(step))
        const pure = await outcomeOf(() => apply(redeemJoinToken(registry, token, { ...ports(), csr: { publicKey } })))
        expect(pure).toEqual(await outcomeOf(async () => await block.redeem(created.token, { csr: publicKey })))
      }
    }
  })
  await fc.assert(property)
})
