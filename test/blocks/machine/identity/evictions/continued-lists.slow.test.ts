import { LIST_WATCH, type ListWatch } from '@leastwise/protocol/links/list-watch.ts'
import { type Ca, createManualClock, memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { type EvictionBook, evictionBook } from '../../../../../blocks/membership/src/eviction/eviction-book.ts'
import { createListHistory, isSignedSince, markOf } from '../../../../../blocks/server/src/ca/lists/list-history.ts'
import { parseNodeId } from '../../../../../packages/identity/src/certificate/names/node-identity.ts'
import { readEntries, readSignedList } from '../../../../../packages/identity/src/eviction/lists/list-codec.ts'
import { closedAtEnd, memoryCa, newCsr, newGrant } from '../../support.ts'

const [HOUR, DAY] = [3_600_000, 86_400_000]
const idOf = (number: number): string => String(number).padStart(25, 'n')

/** Returns the list for the holder of a mark, with its base and the ids that it evicts. */
async function since(ca: Ca, held = '') {
  await ca.node(idOf(0))
  const { mark, list } = await (Reflect.get(ca, LIST_WATCH) as Required<ListWatch>).since(held)
  const { head, content } = readSignedList(Buffer.from(list, 'base64'))
  const entries = readEntries(content as Uint8Array)
  const ids = entries.flatMap((entry) => (entry.kind === 'node' ? entry.nodeId : []))
  return { mark, list, isWhole: head.base === 0, ids, size: entries.length }
}

async function openFleet() {
  const [clock, store] = [createManualClock(), memoryStore()]
  const ca = await memoryCa({ store, clock })
  const grant = newGrant()
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
  const calls = { trustBundle: ca.trustBundle, join: sign, renew: sign, onRenewalFailed: () => undefined }
  const machine = closedAtEnd(await openIdentity({ store: memoryStore(), clock, ...calls }))
  await ca.evict(idOf(1))
  return { clock, store, ca, machine }
}

describe('a continued list of a CA', () => {
  it('has only the later evictions, and a machine accepts it hours later', async () => {
    const { clock, ca, machine } = await openFleet()
    const first = await since(ca)
    expect(first).toMatchObject({ isWhole: true, ids: [idOf(1)] })
    await machine.updateEvictions(first.list)
    expect(await since(ca, first.mark)).toMatchObject({ mark: first.mark, isWhole: false, size: 0 })

    await ca.evict(idOf(2))
    await since(ca)
    await clock.advance(3 * HOUR)
    await ca.evict(machine.nodeId)
    const next = await since(ca, first.mark)
    expect(next).toMatchObject({ isWhole: false, size: 2, ids: [idOf(2), machine.nodeId].sort() })
    await machine.updateEvictions(next.list)
    expect(machine.isEvicted).toBe(true)
  })

  it('is refused by a machine that has missed its base, so its replay hides no eviction', async () => {
    const { clock, ca, machine } = await openFleet()
    await machine.updateEvictions((await since(ca)).list)
    await ca.evict(idOf(2))
    await clock.advance(HOUR)
    const { list } = await since(ca, (await since(ca)).mark)
    await expect(machine.updateEvictions(list)).rejects.toMatchObject({ code: 'EVICTION_LIST_GAP' })
  })

  it('comes from a second manager, and from a restarted one', async () => {
    const { clock, store, ca } = await openFleet()
    const { mark } = await since(ca)
    await clock.advance(2 * HOUR)
    const second = await memoryCa({ store, clock })
    await second.evict(idOf(2))
    expect(await since(second, mark)).toMatchObject({ isWhole: false, ids: [idOf(2)] })
    expect((await since(ca, mark)).mark).toBe((await since(second, mark)).mark)
  })

  it('has the roots only after they have changed, and the machine follows a rotation with it', async () => {
    const { ca, machine } = await openFleet()
    await ca.sign(await newCsr(), newGrant())
    const first = await since(ca)
    await machine.updateEvictions(first.list)
    await ca.rotateRoot()
    const rotating = await since(ca, first.mark)
    const idle = await since(ca, rotating.mark)
    expect([rotating.isWhole, rotating.size > 0, idle.size]).toEqual([false, true, 0])
    await machine.updateEvictions(rotating.list)
    await machine.updateEvictions(idle.list)
    await expect.poll(() => machine.trustBundle, { timeout: 30_000 }).toContain(ca.nextRoot)
  })

  it.each(['', '.', 'x'.repeat(15), '0'.repeat(100_000)])('is whole for a mark that no list had (%#)', async (mark) => {
    const { ca } = await openFleet()
    expect(await since(ca, mark)).toMatchObject({ isWhole: true, ids: [idOf(1)] })
  })

  it('is whole after the clock was ahead, because the machine may have dropped evictions as expired', async () => {
    const manual = createManualClock()
    let leadMs = 0
    const ca = await memoryCa({ clock: { ...manual, now: () => manual.now() + leadMs } })
    await ca.evict(idOf(1))
    leadMs = 200 * DAY
    const { mark } = await since(ca)
    leadMs = 0
    expect(await since(ca, mark)).toMatchObject({ isWhole: true, ids: [idOf(1)] })
  })
})

describe('the history of the lists of a CA', () => {
  const withNodes = (book: EvictionBook, from: number, count: number): EvictionBook => {
    const facts = { kind: 'node', reason: 'privilege-withdrawn', at: 0, until: DAY } as const
    const evictions = Array.from({ length: count }, (_, at) => ({ ...facts, nodeId: parseNodeId(idOf(from + at)) }))
    return evictionBook.evolve(book, { type: 'evictions-added', evictions, sequence: 1 })
  }
  const start = (number = 5) => {
    const first = { number, book: withNodes(evictionBook.initial, 0, 1), roots: '' }
    const history = createListHistory(first)
    const mark = markOf(history.record(first), 0)
    const missed = (): number | null => {
      const base = history.baseOf(mark, 0)
      return base === undefined ? null : history.entries(base).length
    }
    return { first, history, missed }
  }

  it('continues no list whose number a restored CA repeats with other evictions', () => {
    const { first, history, missed } = start()
    history.record({ ...first, book: withNodes(evictionBook.initial, 1, 1) })
    expect(missed()).toBeNull()
  })

  it('continues no list with the number 0, which marks a whole list', () => {
    expect(start(0).missed()).toBeNull()
  })

  it('keeps 1,024 changes', () => {
    const { first, history, missed } = start()
    for (let at = 1; at <= 1024; at += 1) history.record({ ...first, number: 5 + at })
    expect(missed()).toBe(0)
    history.record({ ...first, number: 5000 })
    expect(missed()).toBeNull()
  })

  it('keeps 4,096 evictions, of one change or of several', () => {
    const { first, history, missed } = start()
    const book = withNodes(first.book, 1, 4096)
    history.record({ ...first, number: 6, book })
    expect(missed()).toBe(4096)
    const more = { ...first, number: 7, book: withNodes(book, 5000, 1) }
    history.record(more)
    expect(missed()).toBeNull()

    const other = start()
    other.history.record(more)
    expect(other.missed()).toBeNull()
  })
})

it("a worker's list is outdated by one that was signed in the next hour", () => {
  const mark = markOf({ hash: 'a'.repeat(64), number: 1, roots: '', added: [] }, 3_600_000)
  expect([7_199_999, 7_200_000].map((at) => isSignedSince(mark, at))).toEqual([true, false])
})
