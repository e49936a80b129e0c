import { createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../../../../support/until.ts'
import { closedAtEnd, machineOptions, memoryCa, newGrant } from '../../../machine/support.ts'

/** Each result of `open` stands for one process on the store. */
async function machine(shared = {}) {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(() => warn.mockRestore())
  const ca = await memoryCa(shared)
  const grant = newGrant()
  const join = vi.fn(async (csr: string): Promise<string> => await ca.sign(csr, grant))
  const renew = vi.fn(async (csr: string): Promise<string> => await ca.sign(csr, grant))
  const options = {
    ...shared,
    store: memoryStore(),
    trustBundle: ca.trustBundle,
    join,
    renew,
    onRenewalFailed: () => undefined,
  }
  const open = async (more = {}) => closedAtEnd(await openIdentity({ ...options, ...more }))
  return { ca, open, join, renew, warnings: () => warn.mock.calls.map(([warning]) => String(warning)).join() }
}

describe('two processes on the store of one identity', () => {
  it('take over a stored renewal without a request, and warn', async () => {
    const { open, renew, warnings } = await machine()
    const [first, second] = [await open(), await open()]
    await first.renewNow()
    expect(warnings()).toBe('')
    await second.renewNow()
    expect(second.certificate).toBe(first.certificate)
    expect(renew).toHaveBeenCalledOnce()
    expect(warnings()).toContain('another process has renewed')
  })

  it('repeat the request whose answer the other one has lost', async () => {
    const { open, renew } = await machine()
    const [first, second] = [await open(), await open()]
    renew.mockRejectedValueOnce(new Error('the answer is lost'))
    await expect(first.renewNow()).rejects.toThrow('lost')
    await second.renewNow()
    expect(renew.mock.calls[1]?.[0]).toBe(renew.mock.calls[0]?.[0])
  })

  it('join with one key', async () => {
    const { open, join } = await machine()
    await Promise.all([open(), open()])
    expect(new Set(join.mock.calls.map(([csr]) => csr)).size).toBe(1)
  })

  it('never store an older list over a newer one', async () => {
    const { ca, open } = await machine()
    const [first, second] = [await open(), await open()]
    const older = await ca.evictions()
    await ca.evict(first.nodeId)
    await first.updateEvictions(await ca.evictions())
    await second.updateEvictions(older)
    expect((await open()).isEvicted).toBe(true)
  })

  it('join again as one node after an expiry, which a third process never takes over', async () => {
    const clock = createManualClock({ now: Date.now() })
    const { ca, open, join, renew } = await machine({ clock })
    const paused = await open({ clock: createManualClock({ now: clock.now() }) })
    const tokens = closedAtEnd(await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle }))
    const { token } = await tokens.create({ role: 'worker' })
    await clock.advance(paused.expiresAt - clock.now() + 1000)
    join.mockImplementation(async (csr) => await ca.sign(csr, await tokens.redeem(token, { csr })))
    renew.mockRejectedValue(new Error('refused'))
    let joined = ''
    const overtaken = async (): Promise<string> => {
      joined = (await open({ token })).nodeId
      throw new Error('refused')
    }
    expect((await open({ token, renew: overtaken })).nodeId).toBe(joined)
    await expect(paused.renewNow()).rejects.toThrowCode('ALREADY_RUNNING')
    expect(paused.nodeId).not.toBe(joined)
  })

  it('fail a renewal after three lost races', async () => {
    const { ca, open, renew } = await machine()
    const first = await open()
    let role: 'manager' | 'worker' = 'worker'
    renew.mockImplementation(async (csr) => await ca.sign(csr, { nodeId: first.nodeId, role }))
    const overtaken = vi.fn(async (csr: string): Promise<string> => {
      const late = await renew(csr)
      await first.renewNow()
      await first.renewNow()
      // A new role withdraws the stored certificate, so the slow process has to ask again.
      role = role === 'worker' ? 'manager' : 'worker'
      await ca.setRole(first.nodeId, role)
      await slow.updateEvictions(await ca.evictions())
      return late
    })
    const slow = await open({ renew: overtaken })
    await expect(slow.renewNow()).rejects.toThrowCode('ALREADY_RUNNING')
    expect(overtaken).toHaveBeenCalledTimes(3)
  })

  it('do not begin a join again if the host reports that code, and the store is unchanged', async () => {
    const { open, join } = await machine()
    join.mockRejectedValueOnce(Object.assign(new Error('busy'), { code: 'ALREADY_RUNNING' }))
    await expect(open()).rejects.toThrow('busy')
  })

  it('do not store a replaced key together with a new root', async () => {
    const { ca, open, renew } = await machine()
    const [first, second] = [await open(), await open()]
    await first.renewNow()
    renew.mockRejectedValue(new Error('the server is down'))
    await ca.rotateRoot()
    await second.updateEvictions(await ca.evictions())
    await until('a request for the new root', () => renew.mock.calls.length > 1)
    expect([second.certificate, (await open()).certificate]).toEqual([first.certificate, first.certificate])
    expect(second.trustBundle).toContain(ca.nextRoot)
  })

  it('never store a late answer over a newer certificate', async () => {
    const { open, renew } = await machine()
    const first = await open()
    const slow = await open({
      renew: async (csr: string) => {
        const late = await renew(csr)
        await first.renewNow()
        await first.renewNow()
        return late
      },
    })
    await slow.renewNow()
    expect([slow.certificate, (await open()).certificate]).toEqual([first.certificate, first.certificate])
  })
})

it('a second process on the directory of an identity learns both remedies', async () => {
  const options = machineOptions(await memoryCa())
  closedAtEnd(await openIdentity(options))
  await expect(openIdentity(options)).rejects.toThrow(/its own directory, or set waitForDirectoryMs/)
})
