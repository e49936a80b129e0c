import { createSessionRegistry, type Session } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/seeded-random.ts'
import { RIVAL_WAIT_MS } from '../../packages/swarm/src/manager/sessions.ts'
import { probeAgent } from '../support/swarm-probe.ts'
import { startManager } from '../support/swarm-server.ts'

/** A manager that the sessions of one node reach, each after the one before seems to live. */
function registry() {
  const sessions = createSessionRegistry({ random: seededRandom(5) })
  let now = 0
  const open = (last: Session | null): Session => {
    // So that the limit on registrations says nothing.
    now += 10_000
    return sessions.register('node', now, last?.sessionId)
  }
  const beat = ({ sessionId }: Session): void => void sessions.beat('node', sessionId, now)
  const rival = (session: Session, later = 0): string | null => session.rival?.(now + later) ?? null
  return { open, beat, rival }
}

describe('one machine that registers several times', () => {
  it('a reconnect or a certificate renewal is not reported as a duplicate identity', () => {
    const { open, beat, rival } = registry()
    let last = open(null)
    for (let time = 0; time < 20; time += 1) {
      beat(last)
      last = open(last)
      expect(rival(last)).toBeNull()
    }
  })

  it('registrations that are repeated because the responses were lost are not reported as a duplicate identity', () => {
    const { open, beat, rival } = registry()
    const last = open(null)
    beat(last)
    for (let time = 0; time < 5; time += 1) expect(rival(open(last))).toBeNull()
    const heard = open(last)
    beat(heard)
    expect(rival(heard)).toBeNull()
  })

  it('an abandoned registration that arrives late is not reported as a duplicate identity', () => {
    const { open, beat, rival } = registry()
    const first = open(null)
    beat(first)
    const second = open(first)
    beat(second)
    expect(rival(open(first))).toBe('possible')
    const third = open(second)
    beat(third)
    expect(rival(third)).toBeNull()
  })

  it('a node that restarts before its old session expires waits a few seconds, and is not reported as a duplicate identity', () => {
    const { open, beat, rival } = registry()
    beat(open(null))
    const restarted = open(null)
    beat(restarted)
    expect([rival(restarted), rival(restarted, RIVAL_WAIT_MS)]).toEqual(['possible', null])
  })
})

describe('two machines with the same identity', () => {
  it("the duplicate identity is detected when the first machine reconnects after the second machine has replaced the first machine's session", () => {
    const { open, beat, rival } = registry()
    const first = open(null)
    beat(first)
    const second = open(null)
    beat(second)
    const back = open(first)
    expect(rival(back)).toBe('possible')
    beat(back)
    expect(rival(back)).toBe('certain')
  })

  it('the duplicate identity is reported with the node id before the second machine receives any assignment', async () => {
    const { manager, address, member } = await startManager()
    const told = new Promise<string>((resolve) => {
      const rival = async (nodeId: string): Promise<void> => {
        resolve(nodeId)
        await new Promise(() => undefined)
      }
      Object.assign(manager, { rival })
    })
    const credentials = await member()
    const first = probeAgent({ credentials, managers: [address] })
    await first.next('assignments')
    const second = probeAgent({ credentials, managers: [address] })
    expect(await told).toBe(credentials.nodeId)
    expect([first.applied.length, second.applied.length]).toEqual([1, 0])
  })
})
