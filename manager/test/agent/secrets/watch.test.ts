import { setImmediate as turn } from 'node:timers/promises'
import { createNotifier, type Notifier } from '@leastwise/base'
import { describe, expect, it } from 'vitest'
import { createStateFollowFunction } from '../../../packages/manager/src/state/log/follow.ts'
import { createBatchedNotify } from '../../../packages/manager/src/state/log/state-changes.ts'

type State = Readonly<Record<string, number>>

/** A state with a counter for each name, and functions to follow it. */
function counting(names: readonly string[]) {
  let state: State = Object.fromEntries(names.map((name) => [name, 0]))
  const changed = createNotifier()
  const listeners = new Set<() => void>()
  const listen: Notifier['listen'] = (listener) => {
    const listening = changed.listen(listener)
    listeners.add(listener)
    return {
      [Symbol.dispose]: () => {
        listeners.delete(listener)
        listening[Symbol.dispose]()
      },
    }
  }
  const notifySoon = createBatchedNotify(changed)
  const follow = createStateFollowFunction(() => state, { ...changed, listen })
  let asked = 0
  const concerned = (before: State, after: State): readonly string[] | null => {
    asked += 1
    return after['all'] === before['all'] ? names.filter((name) => before[name] !== after[name]) : null
  }
  const numberOf =
    (name: string) =>
    (after: State): number =>
      after[name]!
  return {
    listeners,
    asked: () => asked,
    add: async (...those: readonly string[]): Promise<void> => {
      for (const name of those) state = { ...state, [name]: (state[name] ?? 0) + 1 }
      notifySoon()
      await turn()
    },
    follow: (name: string, look: (after: State, before: State | null) => number | null = numberOf(name)) =>
      follow(concerned, { name, look }),
  }
}

/** Collects the values as they arrive. */
function heard(values: AsyncIterable<number>): readonly number[] {
  const seen: number[] = []
  const following = async (): Promise<void> => {
    for await (const value of values) seen.push(value)
  }
  following().catch(() => undefined)
  return seen
}

describe('many watchers of one state', () => {
  it('the affected watchers of a state change are computed only once, and only those watchers are woken', async () => {
    const { follow, add, asked } = counting(['a', 'b', 'c'])
    const seen = ['a', 'b', 'c'].map((name) => heard(follow(name)))
    await turn()
    await add('a', 'a')
    await add('b')
    expect(seen).toEqual([[0, 2], [0, 1], [0]])
    expect(asked()).toBe(2)
    await add('all')
    expect(seen).toEqual([
      [0, 2, 2],
      [0, 1, 1],
      [0, 0],
    ])
  })

  it('a watcher yields nothing for a change if its selector function returns null', async () => {
    const { follow, add } = counting(['a'])
    const seen = heard(
      follow('a', (after, before) => (before === null || after['a']! > before['a']! + 1 ? after['a']! : null)),
    )
    await turn()
    await add('a')
    await add('a', 'a')
    expect(seen).toEqual([0, 3])
  })

  it('a slow watcher sees all changes since its last read', async () => {
    const { follow, add } = counting(['a', 'b'])
    const befores: (number | null)[] = []
    const slow = follow('a', (after, before) => {
      befores.push(before === null ? null : before['a']!)
      return after['a']!
    })
    expect(await slow.next()).toEqual({ done: false, value: 0 })
    for (const name of ['b', 'a', 'b', 'a']) await add(name)
    expect(await slow.next()).toEqual({ done: false, value: 2 })
    expect(befores).toEqual([null, 0])
    await slow.return?.()
  })

  it('a watcher is unregistered when the watcher fails, or when the caller ends the watcher during a pending read', async () => {
    const { follow, listeners, add } = counting(['a', 'b'])
    const ended = [follow('a'), follow('a')]
    const failing = follow('b', (_after, before) => {
      if (before !== null) throw new Error('thrown out')
      return 0
    })
    for (const each of [...ended, failing]) await each.next()
    const waiting = [...ended, failing].map(async (each) => await each.next())
    const refused = expect(waiting[2]).rejects.toThrow('thrown out')
    expect(listeners.size).toBe(1)
    await add('b')
    await refused
    for (const each of ended) await each.return?.()
    expect(await Promise.all(waiting.slice(0, 2))).toEqual([{ done: true }, { done: true }])
    expect(await ended[0]!.next()).toEqual({ done: true })
    expect(listeners.size).toBe(0)
  })
})
