// Appends events to a journal, saves snapshots, and opens the journal again, also with other versions of its rules. The
// state is small or large, and may have details that only the exact encoding keeps.

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { testStore } from '../../../support/test-store.ts'
import { type Scenario, type Stage, settle, stopTime } from './scenario.ts'

const STEPS = 40

type State = Record<string, unknown>
interface Event {
  readonly kind: string
  readonly key: string
  readonly value?: unknown
}

function evolve(state: State, { kind, key, value }: Event): State {
  if (kind === 'refused') throw new Error('evolve refuses this event')
  if (kind === 'clear') return {}
  if (kind === 'large') return { ...state, [key]: 'x'.repeat(70_000) }
  if (kind === 'undefined') return { ...state, [key]: [undefined] }
  if (kind === 'shared') return { ...state, [key]: new Array<object>(2).fill({ value }) }
  if (kind === 'in place') return Object.assign(state, { [key]: value })
  return { ...state, [key]: value }
}

const nestedList = (depth: number): unknown => (depth === 0 ? [] : [nestedList(depth - 1)])

function drawEvent({ dice }: Stage): Event {
  const kind = dice.pick(['set', 'set', 'set', 'set', 'in place', 'large', 'shared', 'undefined', 'clear', 'refused'])
  const storable = [1, 'é', 2n, new Date(0), new Map([[1, 2]]), Uint8Array.of(1), { list: [null] }]
  const value = dice.pick(dice.oneIn(10) ? [nestedList(600), Symbol.iterator] : storable)
  return { kind, key: dice.pick(['a', 'b']), value }
}

function describeState(state: State): string {
  const text = inspect(state, { depth: null, breakLength: Infinity, maxStringLength: 10 })
  const isShared = (value: unknown): boolean => Array.isArray(value) && value.length === 2 && value[0] === value[1]
  return `${text} with shared objects: ${Object.values(state).some(isShared)}`
}

/** Returns a store that notes each record, and fails while `fault` says so. */
function watchedStore({ trace }: Stage, fault: () => string) {
  const { store } = testStore()
  const append: typeof store.append = async (name, index, record) => {
    trace.note('append', index, 'with', record.length, 'bytes')
    const isStored = fault() !== 'lost request' && (await store.append(name, index, record))
    if (fault() !== 'none') throw new Error('the store is down')
    return isStored
  }
  return { ...store, append, pollMs: 60_000 }
}

function noteFileSizes({ trace, directory }: Stage): void {
  const names = readdirSync(join(directory, 'log')).filter((name) => !name.startsWith('LOCK'))
  trace.note('sizes', ...names.sort().map((name) => statSync(join(directory, 'log', name)).size))
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace, directory } = stage
  using _time = stopTime()
  let fault = 'none'
  const place = dice.oneIn(3) ? { directory } : { store: watchedStore(stage, () => fault) }
  let unlockKey = generateUnlockKey()
  let version = 1
  // The number of calls shows whether the journal has reused a state, or has computed it again.
  let evolveCalls = 0
  const rules = {
    initial: {} as State,
    evolve: (state: State, event: Event): State => {
      evolveCalls += 1
      return evolve(state, event)
    },
    decide: (_state: State, events: readonly Event[]) => events,
    migrate: (state: State): State => ({ ...state, isMigrated: true }),
  }
  const open = async () =>
    await release.openJournal({ ...rules, ...(place as { directory: string }), unlockKey, version })

  let journal = await open()
  for (let step = 0; step < STEPS; step += 1) {
    const roll = dice.below(100)
    if (roll < 60) {
      const events = Array.from({ length: 1 + dice.below(3) }, () => drawEvent(stage))
      if (dice.oneIn(6)) fault = dice.pick(['lost request', 'lost response'])
      if (roll < 20) await trace.call('commit', async () => await journal.commit(events), describeState)
      else await Promise.all(events.map((event) => trace.call(event.kind, async () => await journal.append(event))))
      fault = 'none'
      await journal.sync()
    } else if (roll < 80) {
      // A new unlock key saves a snapshot.
      unlockKey = generateUnlockKey()
      await journal.lock({ unlockKey })
    } else {
      await journal.close()
      if ('directory' in place) noteFileSizes(stage)
      if (dice.oneIn(8)) version += 1
      journal = await open()
    }
    await settle()
    trace.note('version', version, 'has', describeState(journal.state), 'after', evolveCalls, 'calls of evolve')
  }
  await journal.close()
  // Release 0.15 lacks this sentence of a warning.
  trace.leaveOut(' Once they take 256 MiB, new events are refused.')
}

export const JOURNAL_STATES: Scenario = {
  play,
  seeds: 10,
  cases: ['shared objects: true', '[ undefined ]', 'more characters', 'isMigrated', 'STORE_FAILED', 'cannot be kept'],
}
