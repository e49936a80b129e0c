// A request that shows the node's certificate never overlaps the renewal of that certificate, unless one of them hangs.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createRequestTurns } from '../../../../../blocks/machine/src/identity/renewal/request-turns.ts'

function setUp() {
  const turns = createRequestTurns()
  const started: string[] = []
  const jobOf = (name: string, ended: Promise<void>) => async (): Promise<void> => {
    started.push(name)
    await ended
  }
  /** Starts a renewal or a request. Returns the function that ends it. */
  const start = (name: string, signal = new AbortController().signal): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    const job = jobOf(name, promise)
    const result = name.startsWith('renewal') ? turns.renew(job) : turns.send(job, signal)
    result.catch(() => started.push(`${name} has failed`))
    return resolve
  }
  const startedAfter = async (ms: number): Promise<readonly string[]> => {
    await vi.advanceTimersByTimeAsync(ms)
    return started.splice(0)
  }
  return { start, startedAfter }
}

describe('the renewal of a node and its other requests', () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  it('take turns, and the renewal goes before later requests', async () => {
    const { start, startedAfter } = setUp()
    const endHost = start('host')
    const endService = start('service')
    const endRenewal = start('renewal')
    start('confirmation')
    endHost()
    expect(await startedAfter(1000)).toEqual(['host', 'service'])
    endService()
    expect(await startedAfter(1000)).toEqual(['renewal'])
    endRenewal()
    expect(await startedAfter(0)).toEqual(['confirmation'])
  })

  it('wait at most 15 seconds for one that hangs', async () => {
    const { start, startedAfter } = setUp()
    start('service')
    start('renewal')
    start('host')
    expect(await startedAfter(14_999)).toEqual(['service'])
    expect(await startedAfter(15_000)).toEqual(['renewal'])
    expect(await startedAfter(1)).toEqual(['host'])
  })

  it('do not wait for an aborted request, nor send one', async () => {
    const { start, startedAfter } = setUp()
    const stop = new AbortController()
    start('service', stop.signal)
    start('renewal')
    start('host', stop.signal)
    stop.abort()
    const events = await startedAfter(0)
    expect(events.toSorted()).toEqual(['host has failed', 'renewal', 'service', 'service has failed'])
  })
})
