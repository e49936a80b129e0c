import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { controlTime, openOutageBed } from '../../support/outages.ts'
import { ANONYMOUS, openServer, send, V1, watchWarnings } from '../protocol/support.ts'
import { spiedStore } from '../storage/state/support.ts'
import { DAY, HOUR, MINUTE, runningClock } from './running-clock.ts'
import { closedAtEnd, listen, newGrant, testMachine } from './support.ts'

describe('a server whose store takes no write', () => {
  async function setUp(message: string) {
    const [{ store, real }, { clock, pass }] = [spiedStore(), runningClock()]
    const { ca, url } = await openServer({ store, clock, lifetimeMs: 90 * DAY })
    const [worker, other] = [await testMachine(ca), closedAtEnd(await openCa({ store: real, clock }))]
    const health = async (): Promise<number> => (await send(`${url}${V1}health`, ANONYMOUS))[0]
    const isServed = async (): Promise<boolean> => (await send(url, worker.clientOptions()).catch(() => []))[0] === 200
    store.append.mockRejectedValue(new Error(message))
    await pass(HOUR)
    await health()
    await pass(DAY)
    await health()
    expect(await isServed()).toBe(true)
    await pass(1)
    return { other, store, real, health, isServed }
  }

  it('refuses all peers after a day, until a write succeeds', async () => {
    const { store, real, health, isServed } = await setUp('the database is read-only')
    expect([await health(), await isServed()]).toEqual([503, false])
    store.append.mockImplementation(real.append)
    expect([await health(), await isServed()]).toEqual([200, true])
  })

  it('accepts them again when it reads a new record of another server', async () => {
    const { other, health, isServed } = await setUp('the database is read-only')
    await other.evict(newGrant().nodeId)
    expect([await health(), await isServed()]).toEqual([200, true])
  })

  it.each([
    ['the database is read-only', [true, true, false, false]],
    ['database or disk is full', [true, true, true, true]],
  ])('gets no further day from a restart: %s', async (message, expected) => {
    const [{ store, real }, { clock, pass }, own] = [spiedStore(), runningClock(), memoryStore()]
    watchWarnings()
    let worker: Awaited<ReturnType<typeof testMachine>> | undefined
    const servesAfterStart = async (): Promise<boolean> => {
      await using ca = await openCa({ store, clock })
      await using me = await openIdentity({ store: own, clock, ca })
      worker ??= await testMachine(ca)
      const url = await listen(me.serveHttps({}, (_request, response) => response.end()))
      return (await send(url, worker.clientOptions()).catch(() => []))[0] === 200
    }
    await servesAfterStart()
    store.append.mockRejectedValue(new Error(message))
    for (const isServed of expected) {
      await pass(12 * HOUR)
      expect(await servesAfterStart()).toBe(isServed)
    }
    store.append.mockImplementation(real.append)
    expect(await servesAfterStart()).toBe(true)
  })

  it('keeps accepting them if the database is full', async () => {
    const { health, isServed } = await setUp('database or disk is full')
    expect([await health(), await isServed()]).toEqual([200, true])
  })
})

it.each([
  ['signer', 'rejects'],
  ['signer', 'hangs'],
  ['external CA', 'rejects'],
  ['external CA', 'hangs'],
] as const)('while the %s %s, only a dead temporary node loses its task', async (kind, state) => {
  const { setTimeout: realSet, clearTimeout: realClear } = timers
  const time = controlTime()
  // The search for orphans does not use the global timers.
  const useTimers = (given: object): void => {
    Object.assign(timers, given)
    syncBuiltinESMExports()
  }
  useTimers({ setTimeout, clearTimeout })
  onTestFinished(() => useTimers({ setTimeout: realSet, clearTimeout: realClear }))
  await using bed = await openOutageBed(time, kind, { temporary: { zones: ['ci'] } })
  const [{ ca, secrets, issuer }, other] = bed.servers
  // A server that gets no renewal of a node takes it for dead.
  await other.secrets.close()
  await secrets.put('db', 'value')
  const start = async (taskId: string) => {
    const grant = { ...newGrant(), zone: 'ci' }
    const identity = await openIdentity({
      ...{ store: memoryStore(), clock: time.clock, trustBundle: ca.trustBundle, onRenewalFailed: vi.fn() },
      join: async (csr) => await ca.sign(csr, grant),
      renew: async (csr) => await ca.renew(csr, () => grant),
    })
    await secrets.grant({ taskId, nodeId: grant.nodeId, files: { db: 'db' } })
    return identity
  }
  await using alive = await start('alive')
  await (await start('dead')).close()
  const run = async (ms: number): Promise<void> => {
    for (let leftMs = ms; leftMs > 0; leftMs -= 5000) await time.pass(5000)
  }

  issuer.state = state
  await run(HOUR + 20 * MINUTE)
  expect(alive.expiresAt).toBeLessThan(time.clock.now())
  issuer.state = 'works'
  await run(2 * MINUTE)
  expect(alive.expiresAt).toBeGreaterThan(time.clock.now())
  expect(await secrets.grants()).toMatchObject([{ taskId: 'alive' }])
})
