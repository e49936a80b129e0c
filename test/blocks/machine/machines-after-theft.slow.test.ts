import { text } from 'node:stream/consumers'
import { type Ca, createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { until } from '../../support/until.ts'
import { openServer, watchWarnings } from '../protocol/support.ts'
import { copyOf, HOUR_MS, noPeer } from './return-support.ts'
import { ask, closedAtEnd, followUntil, memoryCa, newGrant, serve, testMachine } from './support.ts'
import { peerWith, watchAlarms } from './theft-support.ts'

async function tokenFor(trustBundle: string): Promise<string> {
  await using tokens = await openJoinTokens({ store: memoryStore(), trustBundle })
  return (await tokens.create({ role: 'worker' })).token
}

/** A worker whose transport passes the code of a refusal only in a message. */
async function joinByHand(ca: () => Ca) {
  const grant = newGrant()
  const worker = closedAtEnd(
    await openIdentity({
      store: memoryStore(),
      trustBundle: ca().trustBundle,
      join: async (csr) => await ca().sign(csr, grant),
      renew: async (csr): Promise<string> =>
        await ca()
          .renew(csr, () => peerWith(worker.certificate, grant))
          .catch((error: unknown) => Promise.reject(new Error(`403 ${(error as { code: string }).code}`))),
    }),
  )
  return worker
}

it('a join token of a replaced root admits no machine, also with the digest of the new root', async () => {
  const { ca, me, newToken, join } = await openServer()
  const leaked = await newToken()
  await ca.rotateRoot()
  await until('the end of the rotation', () => ca.nextRoot === null && me.trustBundle === ca.trustBundle)
  const token = leaked.replace(leaked.split('-')[2]!, (await newToken()).split('-')[2]!)
  await expect(join({ token })).rejects.toThrowCode('TOKEN_REVOKED')
  expect((await join()).role).toBe('worker')
})

it('a host that evicts on identity-duplicated shuts out a copy that has renewed first', async () => {
  watchWarnings()
  const server = await openServer({
    onEvent: async (each): Promise<unknown> => each.event === 'identity-duplicated' && (await ca.evict(each.nodeId)),
  })
  const ca: Ca = server.ca
  const store = memoryStore()
  const real = await server.join({ store })
  const copy = await server.join({ store: await copyOf(store, 'identity') })
  await copy.renewNow()
  await Promise.allSettled([real.renewNow()])
  await until('the eviction', async () => (await ca.node(real.nodeId)) === null)
  await expect(copy.renewNow()).rejects.toThrowCode('NODE_EVICTED')
})

describe('a restored CA with an exposed root', () => {
  it('keeps a worker with url that has renewed since the backup, and refuses one that the backup lacks', async () => {
    watchWarnings()
    const [before, disks, { alarms, onEvent }] = [await openServer(), [memoryStore(), memoryStore()], watchAlarms()]
    const first = await before.join({ store: disks[0]! })
    const store = await copyOf(before.store, 'ca')
    for (const _ of [1, 2]) await first.renewNow()
    for (const each of [first, await before.join({ store: disks[1]! })]) await each.close()

    const { ca, join } = await openServer({ store, onEvent })
    await ca.rotateRoot({ exposed: true })
    await expect((await join({ store: disks[1]! })).renewNow()).rejects.toThrowCode('NODE_UNKNOWN')
    await ca.evict(before.me.nodeId)
    const { nextRoot } = ca
    const worker = await join({ store: disks[0]! })
    await followUntil(ca, [worker], 'the new root', () => worker.trustBundle === nextRoot)
    expect([worker.nodeId, alarms]).toEqual([first.nodeId, []])
  })

  it('ends its rotation although it lacks the new certificate of a worker', async () => {
    watchWarnings()
    const store = memoryStore()
    let ca = await memoryCa({ store })
    const worker = await joinByHand(() => ca)
    await ca.rotateRoot({ exposed: true })
    const standby = await copyOf(store, 'ca')
    await worker.renewNow()
    ca = await memoryCa({ store: standby })
    await followUntil(ca, [worker], 'the end of the rotation', () => ca.nextRoot === null)
    expect(await ca.nodes()).toMatchObject([{ nodeId: worker.nodeId }])
  })

  it.each([
    ['PEER_UNKNOWN', 'NODE_UNKNOWN'],
    ['RECOVERY_KEY_SUPERSEDED', 'RECOVERY_KEY_SUPERSEDED'],
    ['NODE_EVICTED', 'NODE_EVICTED'],
  ])('refuses the key links with %s, and the worker reports %s', async (second, reported) => {
    watchWarnings()
    const ca = await memoryCa()
    const renew = vi.fn().mockRejectedValueOnce(new Error('NODE_UNKNOWN')).mockRejectedValue(new Error(second))
    const join = async (csr: string): Promise<string> => await ca.sign(csr, newGrant())
    await using worker = await openIdentity({ store: memoryStore(), trustBundle: ca.trustBundle, join, renew })
    await expect(worker.renewNow()).rejects.toThrow(reported)
  })
})

describe('an expired machine that joins again', () => {
  it('does not trust a root that it has seen replaced', async () => {
    watchWarnings()
    const [clock, store, grant] = [createManualClock(), memoryStore(), newGrant()]
    const ca = await memoryCa({ clock, lifetimeMs: HOUR_MS })
    const former = ca.trustBundle
    const sign = vi.fn(async (csr: string) => await ca.sign(csr, grant))
    const worker = await openIdentity({ store, clock, trustBundle: former, join: sign, renew: sign })
    await ca.rotateRoot()
    await followUntil(ca, [worker], 'the new root', () => !worker.trustBundle.includes(former))
    await worker.close()
    await clock.advance(2 * HOUR_MS)
    sign.mockClear()

    const open = async (trustBundle: string) =>
      await openIdentity({ store, clock, trustBundle, token: await tokenFor(trustBundle), join: sign, renew: noPeer })
    await expect(open(former)).rejects.toMatchObject({
      code: 'IDENTITY_EXPIRED',
      cause: { code: 'CA_DIGEST_MISMATCH' },
    })
    expect(sign).not.toHaveBeenCalled()
    expect(closedAtEnd(await open(former + ca.trustBundle)).trustBundle).toBe(ca.trustBundle)
  })

  it('sends its token to no manager that it knows as evicted', async () => {
    watchWarnings()
    const [ca, store, seen] = [await memoryCa(), memoryStore(), [] as string[]]
    const sign = async (csr: string): Promise<string> => await ca.sign(csr, { ...newGrant(), lifetimeMs: HOUR_MS })
    const [evicted, honest] = [await testMachine(ca, 'manager'), await testMachine(ca, 'manager')]
    await ca.evict(evicted.nodeId)
    const options = { store, trustBundle: ca.trustBundle, token: await tokenFor(ca.trustBundle), renew: noPeer }
    const worker = await openIdentity({ ...options, join: sign })
    await worker.updateEvictions(await ca.evictions())
    await worker.close()

    const clock = createManualClock({ now: Date.now() + 48 * HOUR_MS })
    const joinAt = async (manager: typeof honest) => {
      const url = await serve(manager, async (incoming) => {
        seen.push(manager.nodeId)
        return await ca.sign(await text(incoming), newGrant())
      })
      return await openIdentity({ ...options, clock, join: async (csr, via) => await ask(url, via, csr) })
    }
    await expect(joinAt(evicted)).rejects.toMatchObject({ cause: { code: 'PEER_EVICTED' } })
    closedAtEnd(await joinAt(honest))
    expect(seen).toEqual([honest.nodeId])
  })
})
