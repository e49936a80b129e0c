import { memoryStore, openIdentity, type Store } from '@leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { closedAtEnd, memoryCa, newGrant } from './support.ts'

/** Each result of `open` stands for one process on the store. */
async function machine(store: Store = memoryStore()) {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  onTestFinished(() => warn.mockRestore())
  const ca = await memoryCa()
  const grant = newGrant()
  const join = vi.fn(async (csr: string): Promise<string> => await ca.sign(csr, grant))
  const renew = vi.fn(async (csr: string): Promise<string> => await ca.sign(csr, grant))
  const options = { store, trustBundle: ca.trustBundle, join, renew, onRenewalFailed: () => undefined }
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
