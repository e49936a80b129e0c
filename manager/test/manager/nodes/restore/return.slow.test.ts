import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { DAY_MS, MINUTE_MS, openBed } from './restore-bed.ts'

describe('a node that has renewed since a restored backup', () => {
  it('returns by itself with its id and labels, and the audit trail records that', async () => {
    const { manager, join, renew, backUp, soon, isReady, read, managerEvents } = await openBed()
    const node = await join('one')
    const restore = await backUp()
    for (let count = 0; count < 3; count += 1) await renew(node)
    await restore()
    await soon('the return', () => isReady(node))
    expect([await read(node), node.agent.id, manager().nodes.inspect(node.id).labels]).toEqual([
      'birch',
      node.id,
      { name: 'one' },
    ])
    const records = []
    for await (const record of manager().audit()) records.push(record)
    expect(records.filter(({ operation }) => operation === 'node/return')).toMatchObject([{ by: { id: node.id } }])
    expect([node.count('identity-lost'), managerEvents.includes('rollback-detected')]).toEqual([0, false])
  })

  it('returns again when the same backup is restored a second time, and uses no token', async () => {
    const { manager, start, renew, backUp, soon, isReady } = await openBed()
    const { token } = await manager().tokens.create({ role: 'worker', uses: 5 })
    const node = await start('one', { token })
    const restore = await backUp()
    await renew(node)
    for (let count = 0; count < 2; count += 1) {
      await restore()
      await soon('the return', () => isReady(node))
    }
    expect(manager().nodes.list({ role: 'worker' })).toHaveLength(1)
  })

  it('returns after its certificate has expired, within the grace period of its record', async () => {
    const { bed, join, start, renew, backUp, soon, isReady } = await openBed()
    const node = await join('one')
    const restore = await backUp()
    await renew(node)
    await node.agent.close()
    await restore({}, async () => await bed.advance(92 * DAY_MS))
    const again = await start('one')
    await soon('the return', () => isReady(again))
    expect(again.id).toBe(node.id)
  })

  it('waits for an approval of its id after more than 16 renewals', async () => {
    const { manager, join, renew, backUp, soon, isReady } = await openBed()
    const node = await join('one')
    const restore = await backUp()
    for (let count = 0; count < 17; count += 1) await renew(node)
    await restore()
    await soon('the request', () => manager().nodes.waiting().length > 0)
    expect(manager().nodes.waiting()).toMatchObject([{ id: node.id, reason: 'renewed', zone: 'api' }])
    await manager().nodes.approve(node.id.slice(0, 8))
    await soon('the return', () => isReady(node))
    expect(manager().nodes.inspect(node.id).labels).toEqual({ name: 'one' })
  })
})

describe('a node that has joined since a restored backup', () => {
  it('keeps its secret while it waits, and is served after an approval for its zone', async () => {
    const { manager, join, backUp, soon, isReady, read } = await openBed()
    const restore = await backUp()
    const node = await join('new')
    await read(node)
    await restore()
    await soon('the request', () => node.count('recovery-waits') > 0)
    expect(await read(node)).toBe('amber')
    expect((await manager().status()).cluster?.warnings).toContainEqual({
      kind: 'nodes-waiting',
      count: 1,
      some: [node.id],
    })
    for (const zone of ['billing', ''])
      await expect(manager().nodes.approve(node.id, { zone })).rejects.toMatchObject({ code: 'NOT_FOUND' })
    expect(await manager().nodes.approve(node.id, { zone: 'api' })).toEqual({ id: node.id, until: null })
    await soon('the new value', async () => isReady(node) && (await read(node)) === 'birch')
    expect([node.agent.id, manager().nodes.waiting()]).toEqual([node.id, []])
  })

  it('can be approved again for a day, which changes nothing', async () => {
    const { bed, manager, join, backUp, soon, isReady } = await openBed()
    const other = await join('old')
    const restore = await backUp()
    const node = await join('new')
    await restore()
    await soon('the request', () => manager().nodes.waiting().length > 0)
    const first = await manager().nodes.approve(node.id)
    expect(await manager().nodes.approve(node.id)).toEqual(first)
    await soon('the return', () => isReady(node))
    expect(await manager().nodes.approve(node.id, { zone: 'api' })).toEqual(first)
    const operations: string[] = []
    for await (const { operation } of manager().audit()) operations.push(operation)
    expect(operations.filter((operation) => operation === 'node/approve')).toHaveLength(1)
    await expect(manager().nodes.approve(other.id)).rejects.toMatchObject({ code: 'RECOVERY_UNKNOWN' })
    await Promise.all([node.agent.close(), other.agent.close()])
    await bed.advance(DAY_MS + MINUTE_MS)
    await expect(manager().nodes.approve(node.id)).rejects.toMatchObject({ code: 'RECOVERY_UNKNOWN' })
  })

  it('gets work without a zone, if the log shows no operator of a zone', async () => {
    const { manager, join, backUp, soon, isReady } = await openBed()
    const restore = await backUp()
    const node = await join('new')
    node.agent.run('job', () => ({ message: 'done' }))
    await restore()
    await soon('the request', () => manager().nodes.waiting().length > 0)
    await manager().nodes.approve(node.id)
    await soon('the return', () => isReady(node))
    expect(await manager().tasks.create({ handler: 'job' })).toMatchObject({ nodeId: node.id })
  })

  it('gets only work for its zone, if the operator of a zone may own it', async () => {
    const { manager, join, backUp, soon, isReady } = await openBed()
    await manager().as({ name: 'team', zone: 'api' }).tokens.create({ role: 'worker' })
    const restore = await backUp()
    const node = await join('new')
    node.agent.run('job', () => ({ message: 'done' }))
    await restore()
    await soon('the request', () => manager().nodes.waiting().length > 0)
    await Promise.all([node.id].map(manager().nodes.approve as (id: string) => Promise<unknown>))
    await soon('the return', () => isReady(node))
    await expect(manager().tasks.create({ handler: 'job' })).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    expect(await manager().tasks.create({ handler: 'job', zone: 'api' })).toMatchObject({ nodeId: node.id })
  })

  it('keeps its copy of a service that the backup lacks after its approval', async () => {
    const { bed, manager, join, backUp, soon, isReady } = await openBed()
    const restore = await backUp()
    const node = await join('new')
    const copies: AbortSignal[] = []
    node.agent.run('db', async (_task, { signal }) => {
      copies.push(signal)
      await once(signal, 'abort')
    })
    await manager().services.apply({ name: 'db', replicas: 1, zone: 'api', handler: 'db' })
    await soon('the copy', () => copies.length > 0)
    await restore()
    await soon('the request', () => manager().nodes.waiting().length > 0)
    await manager().nodes.approve(node.id)
    await soon('the return', () => isReady(node))
    await bed.advance(5000)
    expect(copies.map(({ aborted }) => aborted)).toEqual([false])
    expect(manager().tasks.list()).toMatchObject([{ nodeId: node.id, service: 'db', state: 'running' }])
    await manager().services.apply({ name: 'db', replicas: 1, zone: 'api', handler: 'db' })
    await soon('the replacement', () => copies.length > 1)
    expect(copies.map(({ aborted }) => aborted)).toEqual([true, false])
  })

  it('still waits after three hours, and is served after its approval', async () => {
    const { bed, manager, join, backUp, soon, read } = await openBed()
    const restore = await backUp()
    const node = await join('new')
    await read(node)
    await restore()
    // The node counts its pauses, so each of them has to pass.
    await until('80 requests', async () => {
      await bed.advance(3 * MINUTE_MS)
      return node.count('recovery-waits') > 80 || node.count('identity-lost') > 0
    })
    expect(await read(node)).toBe('amber')
    await manager().nodes.approve(node.id)
    await soon('the new value', async () => (await read(node)) === 'birch')
  })

  it('ends with IDENTITY_LOST after 15 minutes if the manager does not list it', async () => {
    const { bed, join, backUp } = await openBed()
    const restore = await backUp()
    const node = await join('new')
    await restore({ learnFromNodes: false })
    const began = bed.now()
    await until('the end', async () => node.count('identity-lost') > 0 || (await bed.advance(8000).then(() => false)))
    expect([await node.end, bed.now() - began >= 15 * MINUTE_MS]).toEqual(['IDENTITY_LOST', true])
  })

  it('takes an approval at its next start', async () => {
    const { bed, manager, join, start, backUp, soon, isReady } = await openBed()
    const restore = await backUp()
    const node = await join('new')
    await restore()
    await soon('the request', () => manager().nodes.waiting().length > 0)
    await node.agent.close()
    await manager().nodes.approve(node.id)
    await bed.advance(DAY_MS)
    const again = await start('new')
    await soon('the return', () => isReady(again))
    expect(again.id).toBe(node.id)
    expect(again.events, 'the age of the certificate is no difference of clocks').not.toContain('clock-skew')
  })

  it('is listed by a manager at a new address that its option managers gives', async () => {
    const { manager, start, backUp, soon, isReady } = await openBed()
    const restore = await backUp()
    const { token } = await manager().tokens.create({ role: 'worker' })
    const node = await start('new', { token, managers: () => [manager().address] })
    await restore({ listen: '127.0.0.1:4343' })
    await soon('the request', () => manager().nodes.waiting().length > 0)
    await manager().nodes.approve(node.id)
    await soon('the return', () => isReady(node))
  })

  it('can be approved if the backup was made right after a root rotation', async () => {
    const { manager, join, backUp, soon, isReady } = await openBed()
    await manager().root.rotate()
    await soon('the rotation', () => manager().root.status().phase === 'finishing')
    const restore = await backUp()
    const node = await join('new')
    await restore()
    await soon('the request', () => manager().nodes.waiting().length > 0)
    await manager().nodes.approve(node.id)
    await soon('the return', () => isReady(node))
  })

  it('is not listed if it is temporary, or after the operator has begun to replace the root', async () => {
    const { manager, join, backUp, soon } = await openBed()
    const restore = await backUp()
    const [permanent, temporary] = [await join('new'), await join('job', { removeAfterMs: DAY_MS })]
    await restore()
    await soon('the requests', () => permanent.count('recovery-waits') > 1 && temporary.count('disconnected') > 3)
    expect(manager().nodes.waiting()).toMatchObject([{ id: permanent.id }])
    await manager().root.rotate()
    expect(manager().nodes.waiting()).toEqual([])
    await expect(manager().nodes.approve(permanent.id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  it('can be removed by its whole id, and stays removed for the lifetime of a certificate', async () => {
    const { bed, manager, join, backUp } = await openBed()
    await expect(manager().nodes.evict('1'.repeat(25))).rejects.toMatchObject({ code: 'NOT_FOUND' })
    const restore = await backUp()
    const node = await join('new')
    await restore()
    await expect(manager().nodes.evict(node.id.slice(0, 24))).rejects.toMatchObject({ code: 'NOT_FOUND' })
    const limited = manager().as({ name: 'team', zone: 'api' })
    await expect(limited.nodes.evict(node.id)).rejects.toMatchObject({ code: 'NOT_ALLOWED' })
    await manager().nodes.evict(node.id)
    expect(manager().nodes.evictions().nodes[0]?.until).toBeGreaterThan(bed.now() + 90 * DAY_MS)
    await bed.advance(MINUTE_MS)
    expect(await node.end).toBe('evicted')
  })
})

describe('an eviction since a restored backup', () => {
  it.each(['member', 'waiting node'])('is reported by a %s, and can be repeated by the operator', async (kind) => {
    const { manager, join, start, renew, evict, backUp, soon, isEvicted } = await openBed()
    const [member, stolen] = [await join('member'), await join('stolen')]
    const restore = await backUp()
    const [newcomer, missing] = [await join('new'), await join('missing')]
    const [witness, other] = kind === 'member' ? [member, newcomer] : [newcomer, member]
    await renew(stolen)
    for (const { agent } of [other, stolen, missing]) await agent.close()
    for (const { id } of [stolen, missing]) await evict(id, witness)
    await restore()
    await soon('the report', () => isEvicted(stolen.id) && isEvicted(missing.id))
    expect([await (await start('stolen')).end, await (await start('missing')).end]).toEqual(['evicted', 'evicted'])
    await manager().nodes.evict(stolen.id)
    expect(isEvicted(other.id)).toBe(false)
  })
})

it('with learnFromNodes: false, a restored manager takes no renewal, join or eviction from its nodes', async () => {
  const { manager, join, renew, evict, backUp, soon, isEvicted, isReady } = await openBed()
  const [member, renewed, victim] = [await join('member'), await join('renewed'), await join('victim')]
  const restore = await backUp()
  const newcomer = await join('new')
  await renew(renewed)
  await victim.agent.close()
  await evict(victim.id, member)
  await restore({ learnFromNodes: false })
  await soon(
    'several refusals',
    () => isReady(member) && [renewed, newcomer].every(({ count }) => count('disconnected') > 8),
  )
  expect([isReady(renewed), isEvicted(victim.id), manager().nodes.waiting()]).toEqual([false, false, []])
})
