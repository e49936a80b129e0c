// A real worker and its server, over TLS on loopback. The worker's timers never fire, so each renewal here is one
// between two polls.
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { manualClock } from '../../../support/manual-clock.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { closedAtEnd, listen } from '../../machine/support.ts'
import { linkOf, startReceiver } from '../support.ts'

const MINUTE_MS = 60_000
/** A certificate of an hour is backdated by 15 minutes. With `Math.random` at 0.5, it is due after 65 % of 75 minutes. */
const DUE_AFTER_MS = 33.75 * MINUTE_MS

async function startWorker() {
  const random = vi.spyOn(Math, 'random').mockReturnValue(0.5)
  onTestFinished(() => random.mockRestore())
  const timers = manualClock(Date.now())
  let skippedMs = 0
  const clock = { ...timers, now: () => timers.now() + skippedMs }
  // TLS compares with the real time, so the CA must not date its certificates by the skipped one.
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = closedAtEnd(await openCa({ ...shared, lifetimeMs: 60 * MINUTE_MS }))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const secrets = closedAtEnd(await openSecrets({ ...shared, ca }))
  let openPollCount = 0
  const { answer } = linkOf(secrets)
  vi.spyOn(linkOf(secrets), 'answer').mockImplementation(async (...given) => {
    openPollCount += 1
    return await answer(...given).finally(() => (openPollCount -= 1))
  })
  const server = closedAtEnd(await openIdentity({ store: memoryStore(), ca })).serveHttps({ tokens, secrets })
  const url = await listen(server)

  const { token } = await tokens.create({ role: 'worker' })
  const onRenewalFailed = vi.fn()
  const identity = closedAtEnd(await openIdentity({ store: memoryStore(), url, token, clock, onRenewalFailed }))
  const receiver = startReceiver({ identity, stopGraceMs: 0 })
  const grant = async (taskId: string) => await secrets.grant({ taskId, nodeId: identity.nodeId, files: {} })
  await grant('first')
  await receiver.started(0)
  const waitsForNews = async () => await until('a poll', () => openPollCount > 0)
  await waitsForNews()

  const handshakes = vi.fn()
  server.on('secureConnection', handshakes)
  const skipTo = (ms: number): void => void (skippedMs = ms)
  return { ...receiver, server, identity, onRenewalFailed, handshakes, grant, skipTo, waitsForNews }
}

describe('a worker whose renewal is due in a minute', requires('tmpfs'), () => {
  it('renews after its next response, and needs a new connection only for its next poll', async () => {
    const { identity, grant, skipTo, started, handshakes, errors } = await startWorker()
    const { certificate } = identity
    // On a busy machine, the worker's real wait for the renewal could end before the request is sent.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    skipTo(DUE_AFTER_MS - MINUTE_MS)
    await grant('second')
    await until('the renewal', () => identity.certificate !== certificate)
    await grant('third')
    await started(2)
    expect([handshakes.mock.calls.length, errors]).toEqual([1, []])
  })

  it('does not renew after the last response of a server that stops', async () => {
    const { server, identity, skipTo, errors, onRenewalFailed } = await startWorker()
    const { certificate } = identity
    skipTo(DUE_AFTER_MS - MINUTE_MS)
    server.close()
    await until('a failed poll', () => errors.length > 0)
    expect([identity.certificate, onRenewalFailed.mock.calls]).toEqual([certificate, []])
  })
})

it('a worker whose renewal is due in three minutes does not renew yet', requires('tmpfs'), async () => {
  const { identity, grant, skipTo, started, waitsForNews, handshakes } = await startWorker()
  const { certificate } = identity
  skipTo(DUE_AFTER_MS - 3 * MINUTE_MS)
  for (const number of [1, 2]) {
    await grant(`task-${number}`)
    await started(number)
  }
  await waitsForNews()
  expect([identity.certificate, handshakes.mock.calls]).toEqual([certificate, []])
})
