import { describe, expect, it } from 'vitest'
import { DAY_MS, openBed } from './restore-bed.ts'

describe('a removal that the manager has signed with a certificate that the backup lacks', () => {
  async function restoreAfterRemoval({ renews }: { readonly renews: boolean }) {
    const cluster = await openBed()
    const { manager, join, renew, evict, backUp, soon, stateOf } = cluster
    const [member, stolen] = [await join('member'), await join('stolen')]
    const restore = await backUp()
    if (renews) await renew(stolen)
    await stolen.agent.close()
    await manager().nodes.renew(manager().id)
    await evict(stolen.id, member)
    await restore()
    await soon('the report', () => stateOf(stolen) === 'suspended')
    return { ...cluster, member, stolen }
  }

  it.each([false, true])('suspends the node over a restart, until it is removed (renewed: %s)', async (renews) => {
    const { manager, start, restart, soon, warning, audit, stateOf, stolen } = await restoreAfterRemoval({ renews })
    await restart()
    expect(await warning('removals-reported')).toMatchObject({ some: [stolen.id] })
    expect(await warning('nodes-duplicated')).toBeUndefined()
    expect(manager().nodes.waiting()).toMatchObject([{ id: stolen.id, reason: 'removal-reported' }])
    expect(await audit('node/suspend')).toMatchObject([{ by: { kind: 'manager' }, targets: [{ id: stolen.id }] }])
    const thief = await start('stolen')
    const read = thief.agent.secrets.get('db').then(String, () => 'refused')
    await soon('several refusals', () => thief.count('disconnected') + thief.count('recovery-waits') > 5)
    await manager().dismissRestore()
    expect([stateOf(thief), await warning('removals-reported')]).toMatchObject(['suspended', { count: 1 }])
    await manager().nodes.evict(stolen.id)
    await soon('the end', () => thief.count('wiped') > 0)
    expect([await read, await warning('removals-reported')]).toEqual(['refused', undefined])
  })

  it('lets an approval last, also if the removal is reported again', async () => {
    const { manager, start, soon, read, warning, backUp, isReady, member } = await restoreAfterRemoval({ renews: true })
    const node = await start('stolen')
    await manager().nodes.approve(node.id)
    await soon('the return', () => isReady(node))
    expect([await read(node), await warning('removals-reported')]).toEqual(['birch', undefined])
    // The numbers of the lists jump at each restore, and the nodes then offer their lists again.
    const restore = await backUp()
    const lists = member.count('evictions')
    await restore()
    await soon('the sessions', () => isReady(node) && isReady(member) && member.count('evictions') > lists)
    await manager().secrets.update('db', 'cedar')
    await soon('the new value', async () => (await read(node)) === 'cedar')
  })

  it('keeps a suspension when the marks of the restore are pruned', async () => {
    const { bed, restart, stateOf, stolen, member } = await restoreAfterRemoval({ renews: false })
    await member.agent.close()
    await bed.advance(100 * DAY_MS)
    await restart()
    expect(stateOf(stolen)).toBe('suspended')
  })
})

describe('a token for one use that a restore has made valid again', () => {
  it('is revoked when the removal of an unknown node is reported', async () => {
    const { manager, join, start, evict, backUp, soon, isEvicted } = await openBed()
    const member = await join('member')
    const { id, token } = await manager().tokens.create({ role: 'worker', zone: 'api' })
    const restore = await backUp()
    const stolen = await start('stolen', { token })
    await stolen.agent.close()
    await evict(stolen.id, member)
    await restore()
    const newer = await manager().tokens.create({ role: 'worker' })
    await soon('the report', () => isEvicted(stolen.id))
    const stateOf = (wanted: string) =>
      manager()
        .tokens.list()
        .find((one) => one.id === wanted)?.state
    expect([stateOf(id), stateOf(newer.id)]).toEqual(['revoked', 'live'])
  })

  it('leads to the suspension of the worker that has used it, when an unknown node is removed', async () => {
    const { manager, join, start, backUp, stateOf, audit } = await openBed()
    const member = await join('member')
    const { token } = await manager().tokens.create({ role: 'worker', zone: 'api' })
    const restore = await backUp()
    const stolen = await start('stolen', { token })
    await stolen.agent.close()
    await restore()
    const [thief, newer] = [await start('thief', { token }), await join('newer')]
    await manager().nodes.evict(stolen.id)
    expect([thief, member, newer].map((node) => stateOf(node) === 'suspended')).toEqual([true, false, false])
    expect(await audit('node/suspend')).toMatchObject([{ targets: [{ id: thief.id }] }])
  })
})

describe('nodes.evict of an id that the log lacks, after the warning restored has ended', () => {
  const mistyped = '1'.repeat(25)
  async function useTokenAfterRestore(meanwhile?: (cluster: Awaited<ReturnType<typeof openBed>>) => Promise<string>) {
    const cluster = await openBed()
    const { token } = await cluster.manager().tokens.create({ role: 'worker', zone: 'api' })
    const restore = await cluster.backUp()
    const id = (await meanwhile?.(cluster)) ?? mistyped
    await restore()
    await cluster.manager().dismissRestore()
    return { ...cluster, id, device: await cluster.start('device', { token }) }
  }

  it('needs force if it would suspend a worker', async () => {
    const { manager, device, stateOf, isEvicted } = await useTokenAfterRestore()
    await expect(manager().nodes.evict(mistyped)).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: expect.stringContaining('--force') as string,
    })
    await expect(manager().as({ name: 'team', zone: 'api' }).nodes.evict(mistyped)).rejects.toThrowCode('NOT_ALLOWED')
    expect([isEvicted(mistyped), stateOf(device) === 'suspended']).toEqual([false, false])
    await manager().nodes.evict(mistyped, { force: true })
    expect([isEvicted(mistyped), stateOf(device)]).toEqual([true, 'suspended'])
    // No token and no worker is left to lose.
    await manager().nodes.evict('2'.repeat(25))
  })

  it('needs no force for a node that waits', async () => {
    const { manager, soon, id, isEvicted } = await useTokenAfterRestore(async ({ manager: before, start }) => {
      const { token } = await before().tokens.create({ role: 'worker' })
      return (await start('late', { token })).id
    })
    await soon('the request', () => manager().nodes.waiting().length > 0)
    await manager().nodes.evict(id)
    expect(isEvicted(id)).toBe(true)
  })
})

it('nodes.evict with force takes an unknown id without a restore, and needs all rights', async () => {
  const { manager, isEvicted } = await openBed()
  const id = '1'.repeat(25)
  const { id: tokenId } = await manager().tokens.create({ role: 'worker' })
  const team = manager().as({ name: 'team', zone: 'api' })
  await expect(team.nodes.evict(id, { force: true })).rejects.toThrowCode('NOT_ALLOWED')
  await expect(manager().nodes.evict(id.slice(1), { force: true })).rejects.toThrowCode('NOT_FOUND')
  await manager().nodes.evict(id, { force: true })
  expect(isEvicted(id)).toBe(true)
  expect(manager().tokens.list()).toMatchObject([{ id: tokenId, state: 'live' }])
})

it('the warning restored lasts a week over restarts, or until it is dismissed', async () => {
  const { bed, manager, backUp, restart, warning } = await openBed()
  const restore = await backUp()
  expect(await warning('restored')).toBeUndefined()
  await restore()
  await bed.advance(6 * DAY_MS)
  await restart()
  expect(await warning('restored')).toMatchObject({ count: 1 })
  await bed.advance(DAY_MS)
  expect(await warning('restored')).toBeUndefined()
  await restore()
  await expect(manager().as({ name: 'team', zone: 'api' }).dismissRestore()).rejects.toThrowCode('NOT_ALLOWED')
  await manager().dismissRestore()
  const restoreDismissed = await backUp()
  expect(await warning('restored')).toBeUndefined()
  await restoreDismissed()
  expect(await warning('restored')).toMatchObject({ count: 1 })
})
