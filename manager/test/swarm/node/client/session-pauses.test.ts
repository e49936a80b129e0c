import { systemClock } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { createSessionPauses } from '../../../../packages/swarm/src/client/session-pauses.ts'
import { probeAgent } from '../../../support/swarm-probe.ts'
import { startManager } from '../../../support/swarm-server.ts'

const CLOSED = new Error('no connection', { cause: Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }) })
const SILENT = new Error('no answer')
const longest = { bytes: (length: number) => new Uint8Array(length).fill(255) }

function scene() {
  const time = { ms: 0 }
  const pauses = createSessionPauses({ ...systemClock, monotonic: () => time.ms }, longest)
  const fail = (error: Error, times = 1): number[] =>
    Array.from({ length: times }, () => Math.round(pauses.next(error, false)))
  return { time, pauses, fail }
}

describe('the pauses between failed sessions', () => {
  it('are at most a second for the first 30 seconds of a closed port, and again after the next session', () => {
    const { time, pauses, fail } = scene()
    expect(fail(CLOSED, 7)).toEqual([100, 300, 700, 1000, 1000, 1000, 1000])
    time.ms = 29_999
    expect(fail(CLOSED)).toEqual([1000])
    time.ms = 30_000
    expect(fail(CLOSED)).toEqual([8000])
    pauses.accepted()
    expect(fail(CLOSED)).toEqual([1000])
  })

  it('are long for a manager that listens and does not answer, also just after its port was closed', () => {
    expect(scene().fail(SILENT, 7)).toEqual([100, 300, 700, 1500, 3100, 6300, 8000])
    const { fail } = scene()
    fail(CLOSED, 7)
    expect(fail(SILENT)).toEqual([8000])
  })

  it('a node recognizes the closed port of a manager', async () => {
    const { address, member, listener } = await startManager()
    listener.close()
    let retryNow = (): void => undefined
    const onRetrier = (retry: () => void): void => {
      retryNow = retry
    }
    const agent = probeAgent({ credentials: await member(), managers: [address], random: longest, onRetrier })
    const pauses = () =>
      agent.events.flatMap((event) => (event.type === 'disconnected' ? Math.round(event.retryInMs) : []))
    await until('five attempts', () => {
      retryNow()
      return pauses().length >= 5
    })
    expect(pauses().slice(0, 5)).toEqual([100, 300, 700, 1000, 1000])
  })
})
