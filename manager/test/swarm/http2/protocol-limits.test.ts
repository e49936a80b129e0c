import type { ClientHttp2Session } from 'node:http2'
import { clientContextOptions, systemClock } from 'leastwise/identity/node/parts'
import { expect, it } from 'vitest'
import { field, openCall, rawCall, rawHttp2 } from '../../support/swarm-raw.ts'
import { type RunningManager, startManager } from '../../support/swarm-server.ts'

async function connectMember({ port, member }: RunningManager): Promise<ClientHttp2Session> {
  const { privateKey, certificateChain, trustBundle } = await member()
  const identity = { privateKey, certificateChain, trustBundle: Buffer.from(trustBundle).toString() }
  return await rawHttp2(port, clientContextOptions(identity))
}

it('an id in a request may have at most 128 characters', async () => {
  const session = await connectMember(await startManager())
  const codeFor = async (length: number): Promise<string | null> =>
    (await rawCall(session, 'Dispatcher/Heartbeat', field(1, 'a'.repeat(length)))).code
  expect([await codeFor(128), await codeFor(129)]).toEqual(['SESSION_UNKNOWN', 'REQUEST_MALFORMED'])
})

it('a node name may have at most 4,096 characters', async () => {
  const session = await connectMember(await startManager())
  const register = (length: number) => openCall(session, 'Dispatcher/Session', field(1, field(1, 'a'.repeat(length))))
  expect((await register(4097).answer).code).toBe('REQUEST_MALFORMED')
  expect((await register(4096).first).length).toBeGreaterThan(0)
})

it('the manager waits one second before it sends a node another complete assignment set', async () => {
  const now = Date.now()
  const pauses: (() => void)[] = []
  const sleep: typeof systemClock.sleep = async (ms, options) => {
    if (ms === 1000) await new Promise<void>((resolve) => pauses.push(resolve))
    else await systemClock.sleep(ms, options)
  }
  const running = await startManager({ clock: { now: () => now, sleep }, periodMs: 60_000 })
  running.manager.work.set([{ kind: 'complete', appliesTo: '', resultsIn: '1', changes: [] }])
  const session = await connectMember(running)
  const registered = await openCall(session, 'Dispatcher/Session', new Uint8Array()).first
  const id = registered.subarray(0, 2 + registered[1]!)
  await openCall(session, 'Dispatcher/Assignments', id).first
  const before = pauses.length
  const second = openCall(session, 'Dispatcher/Assignments', id)
  await expect.poll(() => pauses.length, { timeout: 60_000 }).toBeGreaterThan(before)
  expect(await Promise.race([second.first, rawCall(session, 'CA/GetRootCACertificate').then(() => 'waits')])).toBe(
    'waits',
  )
  for (const end of pauses) end()
  expect((await second.first).length).toBeGreaterThan(0)
})
