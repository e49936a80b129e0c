import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'

const FLEET = Array.from({ length: 100 }, (_, at) => `n${at}`)

async function setUp() {
  const bed = await openBesideMockCa()
  const { tag } = await bed.poll('n0')
  /** Starts a poll for each node. The list gets the number of each response's list of evictions. */
  const pollAll = async (number: number, nodeIds = FLEET) => {
    const got: (string | undefined)[] = []
    const after = `${tag.split('.')[0]}.${number}`
    const done = Promise.allSettled(
      nodeIds.map(async (id) => got.push((await bed.poll(id, { after })).tag.split('.')[1])),
    )
    await nextTurn()
    return { got, done }
  }
  return { ...bed, tag, pollAll }
}

function useFakeTimeouts(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
}

/** The first four nodes read before they wait. */
async function setUpFleet() {
  const bed = await setUp()
  await bed.pollAll(0, ['a', 'b', 'c', 'd'])
  return bed
}

it("the long poll of a single node gets another server's earlier grant while the clock stands still", async () => {
  const { open, poll, tag } = await setUp()
  await (await open()).grant({ taskId: 'bill', nodeId: 'n1', files: { key: 'db' } })
  expect((await poll('n1', { after: tag })).tasks).toEqual({ bill: { key: 'one' } })
})

describe('the long polls of an idle fleet', () => {
  it('wait first, and share one read of the store if they begin in the same second', async () => {
    const { pollAll, clock, read } = await setUpFleet()
    read.mockClear()
    const first = await pollAll(0, FLEET.slice(0, 40))
    await clock.advance(900)
    const second = await pollAll(0, FLEET.slice(40, 80))
    await clock.advance(100)
    const third = await pollAll(0, FLEET.slice(80))
    expect(read).not.toHaveBeenCalled()
    await clock.advance(9000)
    await Promise.all([first.done, second.done])
    expect([first.got.length, second.got.length, third.got.length]).toEqual([40, 40, 0])
    expect(read).toHaveBeenCalledOnce()
  })

  it("get another server's earlier grant at the end of the wait, unless the node is evicted", async () => {
    const { open, poll, tag, clock, ca } = await setUpFleet()
    const other = await open()
    for (const nodeId of ['n1', 'n2']) await other.grant({ taskId: nodeId, nodeId, files: { key: 'db' } })
    ca.node.mockImplementation(async (nodeId) => (nodeId === 'n2' ? null : {}))
    const polls = Promise.all([poll('n1', { after: tag }), poll('n2', { after: tag })])
    await clock.advance(10_000)
    expect((await polls).map(({ tasks }) => tasks)).toEqual([{ n1: { key: 'one' } }, undefined])
  })

  it('do not wait for a node that the CA lacks, or that has missed an eviction', async () => {
    const { poll, tag, pollAll, missing, evict } = await setUpFleet()
    missing.add('n1')
    expect((await poll('n1', { after: tag })).tasks).toBeUndefined()
    evict('gone')
    const { got } = await pollAll(0, ['n2'])
    await expect.poll(() => got).toEqual(['1'])
  })

  it('fail at once while the store is down, so that the worker tries another server', async () => {
    const { secrets, poll, tag, read } = await setUpFleet()
    read.mockRejectedValue(new Error('down'))
    await expect(secrets.list()).rejects.toThrowCode('STORE_FAILED')
    await expect(poll('n1', { after: tag })).rejects.toThrowCode('STORE_FAILED')
  })
})

describe('evictions in turn', () => {
  it('reach a large fleet although a manual clock stands still, and keep the process alive until then', async () => {
    const { pollAll, evict } = await setUp()
    for (const number of [0, 1]) {
      const { got, done } = await pollAll(number)
      const timers = vi.spyOn(globalThis, 'setTimeout')
      evict(`gone${number}`)
      expect(timers.mock.results.filter(({ value }) => !(value as NodeJS.Timeout).hasRef())).toEqual([])
      timers.mockRestore()
      await done
      expect(got).toEqual(FLEET.map(() => String(number + 1)))
    }
  })

  it("share one response after the first, but delay no grant and no evicted node's response", async () => {
    const { pollAll, evict, grant } = await setUp()
    useFakeTimeouts()
    const first = await pollAll(0)
    evict('gone')
    await first.done
    const [others, evicted, granted] = [
      await pollAll(1, FLEET.slice(2)),
      await pollAll(1, ['n0']),
      await pollAll(1, ['n1']),
    ]
    for (const nodeId of ['a', 'b', 'n0']) evict(nodeId)
    await grant('job', 'n1')
    await Promise.all([evicted.done, granted.done])
    expect([others.got, evicted.got, granted.got]).toEqual([[], [undefined], ['4']])
    vi.advanceTimersByTime(2 * FLEET.length)
    await others.done
    expect(new Set(others.got)).toEqual(new Set(['4']))
  })

  it.each([
    [50, 0],
    [51, 1],
  ])('among %i waiting workers set %i timers, and close leaves none', async (size, timers) => {
    const { pollAll, evict, secrets } = await setUp()
    useFakeTimeouts()
    await pollAll(0, FLEET.slice(0, size))
    const before = vi.getTimerCount()
    evict('gone')
    expect(vi.getTimerCount() - before).toBe(timers)
    await secrets.close()
    expect(vi.getTimerCount()).toBe(0)
  })
})
