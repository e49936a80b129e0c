import { readFileSync } from 'node:fs'
import { ClusterError } from '@leastwise/cluster'
import { createTestbed } from '@leastwise/cluster/testing'
import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { StateHistory } from '../../../../packages/raftlog/src/node/app-state/history.ts'
import { AppState } from '../../../../packages/raftlog/src/node/app-state/own-state.ts'
import { parseVersionedDeciders } from '../../../../packages/raftlog/src/node/app-state/rules.ts'
import {
  decodeState,
  encodeState,
  MAX_NESTING_DEPTH,
} from '../../../../packages/raftlog/src/node/app-state/state-text.ts'
import {
  applyEntry,
  decodeSnapshot,
  encodeSnapshot,
} from '../../../../packages/raftlog/src/node/journal/journal-records.ts'
import { decodePlainData, encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { historyOfAppState } from '../../../packages/manager/src/state/parts/host-state.ts'
import { decodeClusterSnapshot as inClusterSnapshot } from '../../../packages/manager/src/state/validate-events.ts'

const ROOM = 2 ** 28
const PLACE = { directory: 'manager', listen: '127.0.0.1:0' }

const ownState = (decider: object): AppState =>
  new AppState({ name: 'the state', Refusal: ClusterError, rules: parseVersionedDeciders('test', decider) })
const stateAfter = (history: StateHistory, decider: object): unknown => ownState(decider).liveAt('state', history)
const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const push = (list: unknown[], event: unknown): unknown[] => {
  list.push(event)
  return list
}

describe('the encoding of application state', () => {
  it('encodeState and decodeState preserve any value, and isPlain is true only if encodePlainData also preserves that value', () => {
    const options = { withBigInt: true, withDate: true, withMap: true, withSet: true, withNullPrototype: true }
    fc.assert(
      fc.property(fc.anything(options), (value) => {
        const { text, isPlain, flaw } = encodeState(value)
        expect(encodeState(decodeState(text)).text).toBe(text)
        expect(decodeState(text)).toEqual(value)
        if (flaw === null) expect(encodeState(decodePlainData(encodePlainData(value))).text === text).toBe(isPlain)
      }),
    )
  })

  it('refuses a value that is nested too deeply for the parser of the state log', () => {
    const nested = (levels: number): unknown =>
      Array.from({ length: levels }).reduce((inner) => new Map([[1, inner]]), 0)
    expect(encodeState(decodePlainData(encodePlainData(nested(MAX_NESTING_DEPTH)))).flaw).toBeNull()
    expect(() => encodeState(nested(MAX_NESTING_DEPTH + 1))).toThrow(TypeError)
  })

  it('an object that is referenced several times counts toward the encoded size once per reference', () => {
    const doubled = Array.from({ length: 40 }).reduce<unknown>((inner) => [inner, inner], 0)
    expect(encodeState(doubled).bytes).toBeGreaterThan(2 ** 40)
  })
})

describe('a large application state', () => {
  it('a commit does not copy the state, whatever the size of the state', async () => {
    const entriesCopied = async (size: number): Promise<number> => {
      const copies = new Set<unknown>()
      const evolve = (map: Map<number, string>, key: number) => {
        copies.add(map)
        return map.set(key, 'done')
      }
      const initial = new Map(Array.from({ length: size }, (_, key) => [key, 'waits'.repeat(200)]))
      await using bed = createTestbed()
      const jobs = { initial, evolve, decide: (_map: unknown, key: number) => [key] }
      const manager = await bed.openManager({ ...PLACE, state: { jobs } })
      for (let key = 0; key < 100; key += 1) {
        expect((await manager.commit('jobs', key)).get(key)).toBe('done')
        expect(manager.state('jobs').get(key)).toBe('done')
      }
      return copies.size
    }
    expect(await entriesCopied(1100)).toBe(1)
    expect(await entriesCopied(11_000)).toBe(1)
  })

  it('a caller that mutates the returned state does not affect later reads', () => {
    const own = ownState({ initial: ['x'.repeat(200_000)], evolve: push })
    let history = StateHistory.EMPTY
    for (let length = 2; length < 30; length += 1) {
      history = own.accept('commit', history, ['event'], ROOM).after
      const list = own.liveAt('state', history) as unknown[]
      expect(list).toHaveLength(length)
      list.pop()
    }
  })

  it('rejects an event that makes the state exceed its size limit, and accepts an event that shrinks the state', () => {
    const own = ownState({
      initial: [],
      evolve: (list: unknown[], text: string) => (text === '' ? [] : push(list, text)),
    })
    const add = (history: StateHistory, text: string): StateHistory =>
      own.accept('commit', history, [text], 25_000).after
    const full = add(add(StateHistory.EMPTY, 'x'.repeat(10_000)), 'x'.repeat(10_000))
    expect(() => add(full, 'x'.repeat(10_000))).toThrowCode('STATE_TOO_LARGE')
    expect(add(add(full, ''), 'x'.repeat(10_000)).bytes).toBeLessThan(11_000)
  })

  it('the manager reports STATE_NOT_KEPT once if the state cannot be stored in a snapshot', async () => {
    await using bed = createTestbed()
    const codes: string[] = []
    const mean = {
      initial: { padding: 'x'.repeat(50_000), mean: 0 },
      decide: (_state: unknown, note: string) => [note],
      evolve: (state: object) => ({ ...state, mean: Number.NaN }),
    }
    const manager = await bed.openManager({
      ...{ ...PLACE, state: { mean } },
      onEvent: (event) => {
        if (event.event === 'background-failed') codes.push(event.code)
      },
    })
    for (let count = 0; count < 10; count += 1) await manager.commit('mean', 'measured')
    expect(codes).toEqual(['STATE_NOT_KEPT'])
  })
})

describe('the storage format of application state', () => {
  it('application state that is missing from a snapshot of release 0.2 can be read only with a "recover" function', () => {
    const stored = [
      { part: 'host', event: { type: 'host-kept', name: 'jobs' } },
      { part: 'host', event: { type: 'host-recorded', name: 'jobs', event: 'later' } },
    ]
    const history = historyOfAppState(inClusterSnapshot(encodePlainData(stored)).host, 'jobs')
    expect(() => stateAfter(history, { initial: [], evolve: push })).toThrowCode('STATE_UNREADABLE')
    const recover = (list: unknown[]): unknown => push(list, 'lost')
    expect(stateAfter(history, { initial: [], evolve: push, recover })).toEqual(['lost', 'later'])
  })

  it('reads records that release 0.3 wrote', () => {
    const path = new URL('../../vectors/cluster/own-state.json', import.meta.url)
    const stored = JSON.parse(readFileSync(path, 'utf8')) as Record<'entry' | 'journal' | 'manager', string>
    const histories = [
      applyEntry(decodeSnapshot(bytesOf(stored.journal)), bytesOf(stored.entry)),
      historyOfAppState(inClusterSnapshot(bytesOf(stored.manager)).host, 'jobs'),
    ]
    for (const history of histories) {
      const list = stateAfter(history, { version: 2, initial: [], evolve: push }) as unknown[]
      expect(list).toStrictEqual([{ error: undefined }, { error: undefined }, new Date(5)])
      expect(list[0]).toBe(list[1])
    }
  })

  it('a journal that uses no new feature writes snapshots in the format of release 0.2', () => {
    const own = ownState({ initial: [], evolve: push })
    expect(decodePlainData(encodeSnapshot(own.accept('append', StateHistory.EMPTY, ['a'], ROOM).after))).toEqual(['a'])
  })
})

it.each([
  [{ decide: undefined }, /decide is undefined/],
  [{ version: 2, previous: { version: 2, initial: [], evolve: push } }, /previous has to have a lower version/],
  [{ initial: new URL('https://example.org') }, /initial: URL cannot be kept/],
])('openManager rejects a state machine (decider) with the fields %o', async (wrong, message) => {
  await using bed = createTestbed()
  const jobs = { initial: [], decide: () => [], evolve: push, ...wrong }
  await expect(bed.openManager({ ...PLACE, state: { jobs } as never })).rejects.toThrow(message)
})

it('openManager ignores, with a warning, members of a decider that only have the names of its version fields', async () => {
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  await using bed = createTestbed()
  const own = { version: '1.2.0', previous: (list: unknown[]) => list.at(-2), migrate: true, recover: 'never' }
  const jobs = { initial: [] as unknown[], decide: (_list: unknown[], job: string) => [job], evolve: push, ...own }
  const manager = await bed.openManager({ ...PLACE, state: { jobs } })
  expect(await manager.commit('jobs', 'a')).toEqual(['a'])
  expect(warn.mock.calls[0]?.[0]).toContain('version, previous, migrate, recover is ignored')
})

it('a constant that evolve returns is not changed by later events', () => {
  const empty: unknown[] = []
  const own = ownState({
    initial: [],
    evolve: (list: unknown[], event: string) => (event === 'reset' ? empty : push(list, event)),
  })
  const { after } = own.accept('commit', StateHistory.EMPTY, ['reset'], ROOM)
  expect(own.accept('commit', after, ['a'], ROOM).value).toEqual(['a'])
  expect(empty).toEqual([])
})

it('a manager refuses an event whose evolve calls commit', async () => {
  await using bed = createTestbed()
  let nested = (): unknown => undefined
  const jobs = { initial: [], decide: () => ['outer'], evolve: (list: unknown[]) => push(list, nested()) }
  const manager = await bed.openManager({ ...PLACE, state: { jobs } })
  nested = () => manager.commit('jobs', undefined)
  await expect(manager.commit('jobs', undefined)).rejects.toThrow('evolve cannot use its own state')
  expect(manager.state('jobs')).toEqual([])
})

it('decide of a manager fills a list that waiting commands share, and knows their unchanged user', async () => {
  const user = { name: 'ada' }
  const seen: string[] = []
  const decide = (_: number, command: { user: object; seen: string[]; request: { status: string } }) => {
    command.seen.push(command.request.status)
    return command.user === user ? [1] : []
  }
  await using bed = createTestbed()
  const posts = { initial: 0, evolve: (count: number, more: number) => count + more, decide }
  const manager = await bed.openManager({ ...PLACE, state: { posts } })
  const request = { status: 'new' }
  const commits = [1, 2, 3].map(async () => await manager.commit('posts', { user, seen, request }))
  request.status = 'pending'
  await Promise.all(commits)
  expect(seen).toEqual(['new', 'new', 'new'])
  expect(manager.state('posts')).toBe(3)
})

it('decide of a manager gets the numbers that a Uint32Array had at the call', async () => {
  await using bed = createTestbed()
  const decide = (_: number, { amounts }: { amounts: Uint32Array }) => [...amounts]
  const sum = { initial: 0, evolve: (total: number, amount: number) => total + amount, decide }
  const manager = await bed.openManager({ ...PLACE, state: { sum } })
  const amounts = Uint32Array.of(1, 2)
  const commits = [manager.commit('sum', { amounts }), manager.commit('sum', { amounts })]
  amounts.fill(9)
  await Promise.all(commits)
  expect(manager.state('sum')).toBe(6)
})
