import { whenAborted } from '@leastwise/base'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { isCollected } from '../../../../../test/support/garbage.ts'
import { seededRandom } from '../../../../../test/support/seeded-random.ts'
import { formatManagerAddress, parseManagerAddress } from '../../../../packages/swarm/src/client/address.ts'
import {
  computeMaxStatusPollPauseMs,
  nextSessionBackoff,
  randomFraction,
} from '../../../../packages/swarm/src/client/backoff.ts'
import { createEventQueue } from '../../../../packages/swarm/src/client/event-queue.ts'
import { createManagerPool } from '../../../../packages/swarm/src/client/manager-pool.ts'
import {
  type PreparedSession,
  runSessionsWithHandover,
} from '../../../../packages/swarm/src/client/session-handover.ts'

describe('backoff', () => {
  it('the retry delay grows up to 8 s, as in the Docker engine', () => {
    const bounds = [0, 0, 0, 0, 0, 0, 0, 0].reduce<number[]>(
      (list) => [...list, nextSessionBackoff(list.at(-1) ?? 0)],
      [],
    )
    expect(bounds).toEqual([100, 300, 700, 1500, 3100, 6300, 8000, 8000])
  })

  it('the delay between status polls grows up to 30 s', () => {
    expect([1, 2, 3, 5, 6, 100].map(computeMaxStatusPollPauseMs)).toEqual([2000, 3000, 5000, 17_000, 30_000, 30_000])
  })

  it('the jitter uses random numbers in [0, 1)', async () => {
    await fc.assert(
      fc.property(fc.integer(), (seed) => {
        const unit = randomFraction(seededRandom(seed))
        expect(unit >= 0 && unit < 1).toBe(true)
      }),
    )
    expect(randomFraction({ bytes: (length) => new Uint8Array(length).fill(255) })).toBeLessThan(1)
  })
})

describe('session handover', () => {
  /** Runs sessions that start or fail to start, as `begins` says. The last one fails if no session follows it. */
  async function run(begins: readonly boolean[]) {
    const seen: string[] = []
    let count = 0
    const next = (): PreparedSession => {
      const number = count
      count += 1
      return {
        run: async ({ signal, takeOver }) => {
          seen.push(`${number} opens`)
          if (begins[number] !== true) throw new Error(`${number} was refused`)
          await takeOver()
          seen.push(`${number} begins`)
          await whenAborted(signal)
          seen.push(`${number} ends`)
        },
        due: async () => {
          if (number === begins.length - 1) throw new Error(`${number} is over`)
          await Promise.resolve()
        },
      }
    }
    const pause = async (error: unknown): Promise<void> => {
      seen.push((error as Error).message)
      await Promise.resolve()
    }
    const error: unknown = await runSessionsWithHandover(new AbortController().signal, next, pause).catch(
      (thrown: unknown) => thrown,
    )
    return { seen, error }
  }

  it('keeps the current session until the next session has started', async () => {
    expect(await run([true, true])).toEqual({
      seen: ['0 opens', '0 begins', '1 opens', '0 ends', '1 begins', '1 ends'],
      error: new Error('1 is over'),
    })
  })

  it('keeps the current session and retries if the next session is refused', async () => {
    expect((await run([true, false, true])).seen).toEqual([
      ...['0 opens', '0 begins', '1 opens', '1 was refused'],
      ...['2 opens', '0 ends', '2 begins', '2 ends'],
    ])
  })

  it('throws the error of a failed session if there is no other session', async () => {
    expect(await run([false])).toEqual({ seen: ['0 opens'], error: new Error('0 was refused') })
  })

  it('keeps no replaced session in memory', async () => {
    const errors: WeakRef<Error>[] = []
    const stop = new AbortController()
    const next = (): PreparedSession => ({
      run: async ({ signal, takeOver }) => {
        await takeOver()
        await whenAborted(signal)
        const error = new Error('replaced')
        errors.push(new WeakRef(error))
        throw error
      },
      due: async (signal) => {
        if (errors.length === 2) await whenAborted(signal)
      },
    })
    const running = runSessionsWithHandover(stop.signal, next, async () => undefined).catch(() => undefined)
    await expect.poll(() => errors).toHaveLength(2)
    expect(await Promise.all(errors.map(isCollected))).toEqual([true, true])
    stop.abort()
    await running
  })
})

describe('the pool of manager addresses', () => {
  it('avoids a manager that has failed, and selects that manager again when the other managers have failed more often', () => {
    const pool = createManagerPool(['a:1', 'b:1'])
    pool.observe('a:1', 'bad')
    expect([0, 0.99].map(pool.pick)).toEqual(['b:1', 'b:1'])
    pool.observe('b:1', 'bad')
    pool.observe('b:1', 'bad')
    expect(pool.pick(0.5)).toBe('a:1')
  })

  it('chooses evenly among managers with equal scores', () => {
    const pool = createManagerPool(['a:1', 'b:1', 'c:1'])
    expect([0, 0.4, 0.9].map(pool.pick)).toEqual(['a:1', 'b:1', 'c:1'])
  })

  it('ignores an empty list of managers', () => {
    const pool = createManagerPool(['a:1'])
    expect(pool.replace([])).toBe(false)
    expect(pool.pick(0)).toBe('a:1')
  })

  it('reports whether a new list of managers differs from the current list', () => {
    const pool = createManagerPool(['a:1'])
    expect(pool.replace([{ nodeId: 'x', address: 'a:1', weight: 1 }])).toBe(false)
    expect(pool.replace([{ nodeId: 'y', address: 'b:1', weight: 1 }])).toBe(true)
    expect(pool.pick(0)).toBe('b:1')
    expect(pool.replace([{ nodeId: 'y', address: 'b:1', weight: 1 }])).toBe(false)
  })

  it('the manager pool falls back to its initial address when the advertised addresses do not answer', () => {
    const pool = createManagerPool(['nat:1'])
    pool.observe('nat:1', 'good')
    pool.replace([{ nodeId: 'y', address: 'inside:1', weight: 1 }])
    pool.observe('inside:1', 'bad')
    expect(pool.pick(0)).toBe('nat:1')
    pool.observe('nat:1', 'good')
    expect(pool.pick(0)).toBe('nat:1')
  })

  it('selects an added address when the other addresses do not answer, even after the list of managers has been replaced', () => {
    const pool = createManagerPool(['old:1'])
    pool.observe('old:1', 'bad')
    pool.add(['old:1', 'new:1'])
    expect(pool.pick(0)).toBe('new:1')
    pool.replace([{ nodeId: 'y', address: 'inside:1', weight: 1 }])
    pool.observe('inside:1', 'bad')
    pool.observe('old:1', 'bad')
    expect(pool.pick(0)).toBe('new:1')
  })
})

describe('addresses', () => {
  it('an address is unchanged after parsing and formatting', () => {
    for (const text of ['192.0.2.1:2377', 'manager-1.example:1', '[2001:db8::1]:65535', 'm:2377'])
      expect(formatManagerAddress(parseManagerAddress(text))).toBe(text)
  })

  it.each([
    ['manager_1:2377', 'manager_1'],
    ['stack_manager-1.stack_default:2377', 'stack_manager-1.stack_default'],
    ['manager-0.managers.default.svc.cluster.local.:2377', 'manager-0.managers.default.svc.cluster.local'],
    ['Büro.local:2377', 'Büro.local'],
    ['_manager._tcp.example:2377', '_manager._tcp.example'],
    ['[fe80::1%eth0]:2377', 'fe80::1%eth0'],
    ['[fe80::1%br-4f1c_2.10]:2377', 'fe80::1%br-4f1c_2.10'],
  ])('accepts the host name in %s', (text, host) => {
    expect(parseManagerAddress(text)).toEqual({ host, port: 2377 })
  })

  it('any string is either parsed or refused with an error code', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.string(), fc.webAuthority(), fc.ipV6()), (text) => {
        let read: string | null = null
        try {
          read = formatManagerAddress(parseManagerAddress(text))
        } catch (error) {
          expect(error).toMatchObject({ code: 'ADDRESS_MALFORMED' })
        }
        if (read !== null) expect([text, text.replace(/\.(?=:\d+$)/, '')]).toContain(read)
      }),
    )
  })
})

describe('async helpers', () => {
  it('an event queue yields all pushed events, and then throws the error that closed it', async () => {
    const queue = createEventQueue<number>()
    queue.push(1)
    const seen: number[] = []
    const reading = (async () => {
      for await (const value of queue.drain()) seen.push(value)
    })()
    queue.push(2)
    queue.close({ error: new Error('over') })
    await expect(reading).rejects.toThrow('over')
    expect(seen).toEqual([1, 2])
  })
})
