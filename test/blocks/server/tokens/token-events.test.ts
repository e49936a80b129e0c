import { createManualClock } from 'leastwise/identity/node'
import { type BlockEvent, memoryStore, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { closedAtEnd, memoryCa } from '../../machine/support.ts'

const DAY_MS = 86_400_000

async function openTokens() {
  const [clock, events, { trustBundle }] = [createManualClock(), [] as BlockEvent[], await memoryCa()]
  const onEvent = (event: BlockEvent): number => events.push(event)
  return {
    clock,
    events,
    tokens: closedAtEnd(await openJoinTokens({ store: memoryStore(), clock, trustBundle, onEvent })),
  }
}

it('openJoinTokens reports each change once, without the token', async () => {
  const { clock, events, tokens } = await openTokens()
  const { id } = await tokens.create({ role: 'worker', zone: 'ci', lifetimeMs: DAY_MS })
  await Promise.all([tokens.revoke(id), tokens.revoke(id)])
  await expect(tokens.create({ role: 'worker', uses: 0 })).rejects.toThrowCode('USES_OUT_OF_RANGE')
  const next = await tokens.rotate({ role: 'worker', uses: Infinity, lifetimeMs: Infinity })
  const changed = (operation: string, target: object) => ({
    ...{ at: clock.now(), event: 'changed', operation },
    targets: [{ kind: 'token', ...target }],
  })
  const expires = new Date(clock.now() + DAY_MS).toISOString()
  expect(events).toStrictEqual([
    changed('token/create', { id, role: 'worker', zone: 'ci', expires, uses: 1 }),
    changed('token/revoke', { id }),
    changed('token/rotate', { id: next.id, role: 'worker', expires: 'never', uses: 'unlimited' }),
  ])
})

it.each(['revoke', 'rotate'])('a join token stays in the list for a week after %s', async (call) => {
  const { clock, tokens } = await openTokens()
  await tokens.create({ role: 'worker' })
  const { id, token } = await tokens.create({ role: 'worker', uses: Infinity, lifetimeMs: Infinity })
  await tokens.redeem(token)
  await clock.advance(30 * DAY_MS)
  await (call === 'revoke' ? tokens.revoke(id) : tokens.rotate({ role: 'worker' }))
  const findAfter = async (ms: number) => {
    await clock.advance(ms)
    await tokens.create({ role: 'worker' })
    return tokens.list().find((each) => each.id === id)
  }
  expect(await findAfter(7 * DAY_MS - 1)).toMatchObject({ state: 'revoked', uses: 1 })
  await expect(tokens.redeem(token)).rejects.toMatchObject({ code: 'TOKEN_REVOKED', tokenId: id })
  expect(await findAfter(DAY_MS)).toBeUndefined()
})
