import { describe, expect, it, vi } from 'vitest'
import { BUILDS } from '../../../cluster/support/join-rule-rig.ts'
import { openOperatorRig } from './operator-rig.ts'

describe('a further certificate of an operator', { timeout: 60_000 }, () => {
  it('keeps the rights of the operator, and other rights are refused', async () => {
    const { manager, issue } = await openOperatorRig()
    await issue('admin')
    await issue('team', { zone: 'api' })
    await issue('team', { zone: 'api' })
    await expect((await issue('team')).tokens.create({ role: 'manager' })).rejects.toThrowCode('NOT_ALLOWED')
    await expect(issue('team', { zone: 'pay' })).rejects.toThrowCode('OPERATOR_EXISTS')
    await expect(issue('admin', { readOnly: true })).rejects.toThrowCode('OPERATOR_EXISTS')
    await expect(issue('new', { zone: undefined } as never)).rejects.toThrow(TypeError)
    expect(manager.operators.list().map(({ zone }) => zone)).toEqual([undefined, 'api'])
  })
})

describe('the credentials of a removed operator', { timeout: 60_000 }, () => {
  it('are named at the removal, and revoke ends them with all that they have made', async () => {
    const { manager, issue, joinWith } = await openOperatorRig()
    const [colleague, contractor] = [await issue('day-shift'), await issue('contractor')]
    const second = await issue('day-shift', {}, contractor.operators)
    const third = await issue('spare', {}, second.operators)
    const token = await third.tokens.create({ role: 'worker', uses: 2 })
    const node = await joinWith(token)
    await contractor.tokens.revoke((await contractor.tokens.create({ role: 'worker' })).id)
    const honest = await colleague.tokens.create({ role: 'worker' })
    await manager.joinRules.create(BUILDS)
    expect(await contractor.joinRules.create({ ...BUILDS, maxNodes: 5 })).toMatchObject({ createdBy: 'contractor' })
    await colleague.joinRules.create({ ...BUILDS, maxNodes: 6 })

    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    await manager.operators.remove('contractor')
    expect(warn.mock.lastCall?.[0]).toMatch(new RegExp(`--revoke.*day-shift.*builds.*${token.id}.*${node.id}`, 's'))
    expect((await second.operators.list())[0]).toMatchObject({ name: 'day-shift', issuedBy: ['contractor'] })

    expect(await colleague.operators.revoke('contractor')).toMatchObject({
      credentials: [{ operator: 'day-shift' }, { operator: 'spare' }, { id: 'builds' }, { id: token.id }],
      nodes: [node.id],
    })
    for (const ended of [second, third]) await expect(ended.status()).rejects.toThrowCode('PEER_EVICTED')
    expect(await colleague.joinRules.list()).toEqual([])
    const live = manager.tokens.list().filter(({ state, createdBy }) => state === 'live' && createdBy !== undefined)
    expect(live).toMatchObject([{ id: honest.id, createdBy: 'day-shift' }])
    expect((await manager.operators.revoke(contractor.id)).credentials).toEqual([])
  })

  it('end by the name after a change of rights, and the call can be repeated', async () => {
    const { manager, issue } = await openOperatorRig()
    using _ = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const { id } = await (await issue('contractor')).tokens.create({ role: 'manager' })
    await manager.operators.remove('contractor')
    const second = await issue('contractor', { zone: 'api' })
    expect((await manager.operators.revoke(second.id)).credentials).toEqual([])
    const third = await issue('contractor', { readOnly: true })
    expect(await manager.operators.revoke('contractor')).toMatchObject({ id: third.id, credentials: [{ id }] })
    expect(manager.tokens.list().find((one) => one.id === id)?.state).toBe('revoked')
    expect((await manager.operators.revoke('contractor')).credentials).toEqual([])
  })

  it('end in several log entries if they are many', async () => {
    const { manager, issue } = await openOperatorRig()
    const busy = await issue('busy')
    await Promise.all(Array.from({ length: 110 }, async () => await busy.tokens.create({ role: 'worker' })))
    expect((await manager.operators.revoke('busy')).credentials).toHaveLength(110)
    expect(manager.tokens.list().filter(({ state }) => state === 'revoked')).toHaveLength(110)
  })

  it('also end if the operator revokes itself', async () => {
    const { manager, issue } = await openOperatorRig()
    const leaving = await issue('leaving')
    await leaving.joinRules.create(BUILDS)
    await leaving.operators.revoke('leaving')
    expect(manager.joinRules.list()).toEqual([])
  })
})
