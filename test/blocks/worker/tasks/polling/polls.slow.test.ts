import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { IDENTITY_LINK, type SendOptions } from '@leastwise/protocol/links/block-links.ts'
import { createManualClock } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { createPollPosition } from '../../../../../blocks/worker/src/tasks/polling/poll-position.ts'
import { requires } from '../../../../support/probes.ts'
import { until } from '../../../../support/until.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

describe('the cursor of a poll', () => {
  function setUp() {
    const clock = createManualClock()
    const servers = { evicted: 0 }
    const position = createPollPosition(clock, () => servers.evicted)
    /** Takes a response, and returns the next poll. */
    const pollAfter = (type?: 'complete' | 'incremental') => {
      if (type !== undefined) position.noteAppliedSet(type)
      position.advance({ tag: 'tag', evictions: '' }, true)
      return position.beginPoll('cursor')
    }
    pollAfter('complete')
    return { clock, servers, position, pollAfter }
  }
  const CONTINUED = { after: 'tag', cursor: 'cursor' }
  const FRESH = { after: '', cursor: '' }

  it('is empty after the first change that comes an hour after the last complete set', async () => {
    const { clock, pollAfter } = setUp()
    await clock.advance(3_599_999)
    expect(pollAfter('incremental')).toEqual(CONTINUED)
    await clock.advance(1)
    expect([pollAfter(), pollAfter('incremental'), pollAfter('complete')]).toEqual([CONTINUED, FRESH, CONTINUED])
  })

  it("is empty from a server's eviction until a complete set, also if the next server withholds that set", () => {
    const { servers, pollAfter } = setUp()
    servers.evicted += 1
    expect([pollAfter(), pollAfter().cursor, pollAfter('complete')]).toEqual([FRESH, '', CONTINUED])
  })

  it('is empty from an invalid response until a complete set', () => {
    const { position, pollAfter } = setUp()
    position.noteInvalidAnswer()
    expect([pollAfter().cursor, pollAfter('complete')]).toEqual(['', CONTINUED])
  })
})

describe('a slow response', requires('tmpfs'), () => {
  /** A worker runs one task, and the response to its second poll never ends. */
  async function setUp() {
    const { identity, net, deliver, grant } = await openLinkedPair()
    const clock = createManualClock()
    const servers = { evicted: 0 }
    Object.assign(identity[IDENTITY_LINK], { countEvictedServers: () => servers.evicted })
    const polls: (SendOptions & { readonly signal: AbortSignal })[] = []
    net.send = async (message, signal, options) => {
      polls.push({ signal, ...options })
      if (polls.length > 1) await once(signal, 'abort')
      return await deliver(message, signal)
    }
    await grant('service')
    const worker = startReceiver({ identity, clock, stopGraceMs: 0 })
    const slowPoll = await until('the second poll', () => polls[1] ?? null)
    const survivesPeriod = async (bytes: number): Promise<boolean> => {
      slowPoll.onBytes?.(bytes)
      await clock.advance(30_000)
      return !slowPoll.signal.aborted
    }
    expect(await survivesPeriod(65_536)).toBe(true)
    return { ...worker, identity, servers, survivesPeriod, service: await worker.started(0) }
  }

  it('ends when it grows by less than 64 KiB in 30 seconds, and stops no task', async () => {
    const { survivesPeriod, service } = await setUp()
    expect([await survivesPeriod(65_535), service.signal.aborted]).toEqual([false, false])
  })

  it('ends after 15 minutes', async () => {
    const { survivesPeriod } = await setUp()
    for (let period = 2; period <= 30; period += 1) expect(await survivesPeriod(65_536)).toBe(period < 30)
  })

  it('gets no more time after the eviction of its server', async () => {
    const { survivesPeriod, servers } = await setUp()
    servers.evicted += 1
    expect(await survivesPeriod(65_536)).toBe(false)
  })

  it('gets no more time after the eviction of the worker, which then wipes its files', async () => {
    const { survivesPeriod, identity, ended, service } = await setUp()
    identity.isEvicted = true
    expect([await survivesPeriod(65_536), await ended, existsSync(service.directory)]).toEqual([
      false,
      'evicted',
      false,
    ])
  })
})
