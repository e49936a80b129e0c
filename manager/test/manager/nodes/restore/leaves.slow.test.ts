import { describe, expect, it } from 'vitest'
import { MINUTE_MS, openBed } from './restore-bed.ts'

const FLEET = { zone: 'api', uses: Infinity }
const TEMPORARY = { ...FLEET, removeAfterMs: 60 * MINUTE_MS }

it('a member that has left by itself is no member again after a restore', async () => {
  const { join, leave, backUp, soon, isEvicted } = await openBed()
  const [witness, thief] = [await join('witness'), await join('thief', FLEET)]
  const restore = await backUp()
  await leave(thief, witness)
  await restore()
  await soon('the report', () => isEvicted(thief.id))
})

describe('a thief who uses a token for one use again after a restore', () => {
  it.each([
    ['has left by itself, and the only witness is of another zone', 'leave'],
    ['was removed, and the only witness returns after the dismissal', 'evict'],
  ])('is suspended if its first machine %s', async (_title, how) => {
    const { manager, join, start, leave, evict, backUp, soon, stateOf } = await openBed()
    const witness = await join('witness', { zone: 'lab' })
    const { token } = await manager().tokens.create({ role: 'worker', zone: 'api' })
    const restore = await backUp()
    const thief = await start('thief', { token })
    await (how === 'leave' ? leave(thief, witness) : evict(thief.id, witness))
    await witness.agent.close()
    await restore()
    if (how === 'evict') await manager().dismissRestore()
    const again = await start('again', { token })
    await start('witness')
    await soon('the suspension', () => stateOf(again) === 'suspended')
  })
})

describe.each(['an operator removes a temporary node', 'a node of a fleet leaves'])('if %s', (how) => {
  const [isTemporary, terms] = how.includes('temporary') ? [true, TEMPORARY] : [false, FLEET]

  it('a restored manager evicts it, and spares the tokens for one use, also after a second restore', async () => {
    const { bed, manager, join, start, evict, leave, backUp, soon, isReady, isEvicted } = await openBed()
    const [witness, absent] = [await join('witness'), await join('absent')]
    const { token } = await manager().tokens.create({ role: 'worker', zone: 'api' })
    const restore = await backUp()
    await absent.agent.close()
    const gone = await join('gone', terms)
    await (isTemporary ? evict(gone.id, witness) : leave(gone, witness))
    await witness.agent.close()
    await restore()
    const device = await start('device', { token })
    const back = await start('witness')
    await soon('the report', () => isEvicted(gone.id))
    await bed.advance(MINUTE_MS)
    expect(isReady(device)).toBe(true)

    // This node has only the list of the restored manager.
    const late = await start('absent')
    await soon('the list', () => late.count('evictions') > 0)
    await Promise.all([back, device].map(({ agent }) => agent.close()))
    await restore()
    await soon('the second report', async () => JSON.stringify(await manager().status()).includes(gone.id))
    expect(
      manager()
        .tokens.list()
        .map(({ state }) => state),
    ).not.toContain('revoked')
  })
})

it('a temporary node that an operator has removed gets no value after a restore', async () => {
  const { join, start, evict, backUp, soon, isEvicted } = await openBed()
  const [witness, stolen] = [await join('witness'), await join('stolen', TEMPORARY)]
  const restore = await backUp()
  await stolen.agent.close()
  await evict(stolen.id, witness)
  await restore()
  await soon('the report', () => isEvicted(stolen.id))
  const thief = await start('stolen')
  await expect(thief.agent.secrets.get('db')).rejects.toThrow()
  expect(await thief.end).toBe('evicted')
})

it("a temporary node's own leave is not reported", async () => {
  const { bed, join, leave, backUp, soon, isReady, isEvicted, warning } = await openBed()
  const witness = await join('witness')
  const restore = await backUp()
  const runner = await join('runner', TEMPORARY)
  await leave(runner, witness)
  await restore()
  await soon('the session', () => isReady(witness))
  await bed.advance(MINUTE_MS)
  expect([isEvicted(runner.id), await warning('removals-reported')]).toEqual([false, undefined])
})

it('a job that ends before its report of a removal makes that report in its next run', async () => {
  const { bed, join, start, evict, backUp, soon, isEvicted } = await openBed()
  const [job, stolen] = [await join('job'), await join('stolen')]
  const restore = await backUp()
  await evict(stolen.id, job)
  await job.agent.close()
  await restore()
  const stopped = new AbortController()
  const onEvent = ({ event }: { readonly event: string }) => {
    if (event === 'evictions') stopped.abort()
  }
  await (await start('job', { onEvent, signal: stopped.signal })).end
  await bed.advance(MINUTE_MS)
  expect(isEvicted(stolen.id)).toBe(false)
  await start('job')
  await soon('the report', () => isEvicted(stolen.id))
})
