// A host may give an instance of its own class as the options of `openIdentity`. Its methods are no options.
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { openServer } from '../protocol/support.ts'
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

describe("a getter token in the class of the options, with the host's transport", () => {
  function withTokenGetter<Fields extends object>(token: string, fields: Fields): Fields {
    class Client {
      get token(): string {
        return token
      }
    }
    return Object.assign(new Client(), fields)
  }

  it('is ignored if it is no join token, at the join and at the next start', async () => {
    const options = withTokenGetter('api-key-4711', machineOptions(await memoryCa()))
    const first = await openIdentity(options)
    await first.close()
    expect(closedAtEnd(await openIdentity(options)).nodeId).toBe(first.nodeId)
  })

  it('proves the root if it is a join token', async () => {
    const { ca, newToken } = await openServer()
    const token = await newToken()
    const fetchingRoot = withTokenGetter(token, { ...machineOptions(ca), trustBundle: async () => ca.trustBundle })
    expect(closedAtEnd(await openIdentity(fetchingRoot)).clusterId).toBe(ca.clusterId)
    const withWrongRoot = withTokenGetter(token, machineOptions(await memoryCa()))
    await expect(openIdentity(withWrongRoot)).rejects.toThrowCode('CA_DIGEST_MISMATCH')
  })

  it('never lets a fetched root pass without a proof', async () => {
    const ca = await memoryCa()
    const options = withTokenGetter('api-key-4711', { ...machineOptions(ca), trustBundle: async () => ca.trustBundle })
    await expect(openIdentity(options)).rejects.toThrowCode('TOKEN_NEEDED')
  })

  it('does not hide a malformed token that the host has given as an option', async () => {
    const options = { ...machineOptions(await memoryCa()), token: 'api-key-4711' }
    await expect(openIdentity(options)).rejects.toThrowCode('TOKEN_MALFORMED')
  })
})
