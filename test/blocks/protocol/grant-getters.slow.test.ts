import { expect, it, vi } from 'vitest'
import { newCsr } from '../machine/support.ts'
import { ANONYMOUS, call, openServer } from './support.ts'

it("the CA reads the fields of a grant's class, and none of its other getters", async () => {
  const loadOwner = vi.fn<() => unknown>()
  class Row {
    get owner(): unknown {
      return loadOwner()
    }
  }
  class Machine extends Row {
    readonly role = 'worker'
    get nodeId(): string {
      return 'm'.repeat(25)
    }
  }
  const { ca, serve } = await openServer()
  const { url } = await serve({ tokens: { redeem: async () => new Machine() } })
  const csr = await newCsr()
  const certificate = await ca.sign(csr, new Machine())
  expect(await ca.renew(csr, () => new Machine())).toBe(certificate)
  expect(await call(url, 'join', ANONYMOUS, { token: 'own', csr })).toEqual({ certificate })
  await ca.signHost(csr, Object.assign(new Row(), { hosts: ['shop.example'] }))
  expect(loadOwner).not.toHaveBeenCalled()
})
