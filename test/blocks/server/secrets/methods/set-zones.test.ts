import { describe, expect, it } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'

describe('secrets.setZones', () => {
  it('takes a secret from a zone, and restarts no task of another zone', async () => {
    const { secrets, grant, poll, open } = await openBesideMockCa()
    await grant('api', 'pay-1')
    const before = await poll('pay-1')
    await secrets.setZones('db', ['pay'])
    expect(await poll('pay-1')).toEqual(before)
    await expect(grant('job', 'ci-1')).rejects.toThrowCode('SECRET_WRONG_ZONE')
    await expect(secrets.put('db', 'two', { zones: ['ci'] })).rejects.toThrowCode('SECRET_EXISTS')
    expect(await (await open()).list()).toMatchObject([{ zones: ['pay'], users: [{ taskId: 'api' }] }])
  })

  it('refuses tasks outside the zones, also one that another server grants during the call', async () => {
    const { secrets, grant, open, ca } = await openBesideMockCa()
    const other = await open()
    await grant('api', 'pay-1')
    ca.node.mockImplementationOnce(async () => {
      await other.grant({ taskId: 'late', nodeId: 'zoneless', files: { key: 'db' } })
      return { zone: 'pay' }
    })
    await expect(secrets.setZones('db', ['pay'])).rejects.toMatchObject({ code: 'SECRET_IN_USE', taskIds: ['late'] })
  })

  it('keeps its place among calls that are not awaited', async () => {
    const { secrets, grant } = await openBesideMockCa()
    const calls = [
      grant('api', 'pay-1'),
      secrets.setZones('db', ['ci']),
      secrets.setZones('db', ['pay']),
      grant('job', 'ci-1'),
    ]
    expect((await Promise.allSettled(calls)).map(({ status }) => status === 'fulfilled')).toEqual([
      true,
      false,
      true,
      false,
    ])
  })

  it('gives no value to a node outside the zones that the CA had lost during the call', async () => {
    const { secrets, grant, poll, missing } = await openBesideMockCa()
    await grant('job', 'ci-1')
    missing.add('ci-1')
    await secrets.setZones('db', ['pay'])
    missing.clear()
    expect((await poll('ci-1')).values).toBe(0)
  })

  it('refuses missing or invalid zones, and an unknown secret', async () => {
    const { secrets } = await openBesideMockCa()
    for (const zones of [undefined, null, 'pay'])
      await expect(secrets.setZones('db', zones as never)).rejects.toThrow(TypeError)
    for (const zones of [[], ['']])
      await expect(secrets.setZones('db', zones)).rejects.toThrowCode('SECRET_REACH_INVALID')
    await expect(secrets.setZones('card', ['pay'])).rejects.toThrowCode('SECRET_UNKNOWN')
  })
})
