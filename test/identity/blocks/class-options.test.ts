// A host may give an instance of its own class as the options of `openIdentity`. Its methods are no options.
import { memoryStore, openIdentity } from '@leastwise/identity/node'
import { expect, it, vi } from 'vitest'
import { openServer } from './protocol/support.ts'
import { ask, closedAtEnd, machineOptions, memoryCa, renewingManager } from './support.ts'

/** Returns options whose prototype has methods with the names of options, and the spy behind those methods. */
function withMethods<Fields extends object>(fields: Fields) {
  const method = vi.fn()
  const prototype = { connect: method, onRenewed: method, onRenewalFailed: method }
  return { options: Object.assign(Object.create(prototype) as object, fields), method }
}

it('a worker with a url calls no method of its options', async () => {
  const { url, newToken } = await openServer()
  const { options, method } = withMethods({ store: memoryStore(), url, token: await newToken() })
  await closedAtEnd(await openIdentity(options)).renewNow()
  expect(method).not.toHaveBeenCalled()
})

it("a worker with the host's transport calls no method of its options", async () => {
  const ca = await memoryCa()
  const { url, renew } = await renewingManager(ca)
  const { options, method } = withMethods({ ...machineOptions(ca), renew })
  const worker = closedAtEnd(await openIdentity(options))
  await worker.renewNow()
  expect(await ask(url, worker.clientOptions())).toBe('worker')
  expect(method).not.toHaveBeenCalled()
})

it('a server calls no method of its options', async () => {
  const { options, method } = withMethods({ store: memoryStore(), ca: await memoryCa() })
  await closedAtEnd(await openIdentity(options)).renewNow()
  expect(method).not.toHaveBeenCalled()
})
