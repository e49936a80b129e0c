// The store begins to change or cut records at a random restart. Whatever follows, a whole state survives: the store
// opens as it is, or without the records from the first damaged one on. No change from before the damage is lost.
// A longer search: MODEL_SEED=7 MODEL_RUNS=1000 npx vitest run test/model/damaging-store

import * as fc from 'fast-check'
import { memoryStore, openCa, type Store } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { catchWarnings, openTable } from '../blocks/storage/state/support.ts'
import { DAMAGES, damagingStore } from '../support/damaging-store.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 20)

interface Subject {
  readonly put: (name: string, value: string) => Promise<unknown>
  readonly remove: (name: string) => Promise<unknown>
  readonly names: () => Promise<readonly string[]>
  readonly lock: (options: { readonly unlockKey: string }) => Promise<void>
  readonly close: () => Promise<void>
}
type Open = (options: { readonly store: Store; readonly unlockKey: string }) => Promise<Subject>

const SUBJECTS: Readonly<Record<string, Open>> = {
  'a block with whole records': async (options) => {
    const table = await openTable(options)
    return { ...table, put: table.set, names: async () => table.keys() }
  },
  openSecrets: async (options) => {
    const ca = await openCa({ store: memoryStore() })
    const secrets = await openSecrets({ ...options, ca })
    const names = async () => (await secrets.list()).map(({ name }) => name)
    return { ...secrets, names, close: async () => await secrets.close().finally(ca.close) }
  },
  openJournal: async (options) => {
    const evolve = (values: Map<string, string>, { name, value }: { name: string; value?: string }) => {
      if (value === undefined) values.delete(name)
      else values.set(name, value)
      return values
    }
    const journal = await openJournal({ ...options, initial: new Map<string, string>(), evolve })
    return {
      ...journal,
      put: async (name, value) => await journal.append({ name, value }),
      remove: async (name) => await journal.append({ name }),
      names: async () => [...journal.state.keys()],
    }
  },
}

const calls = fc.array(fc.constantFrom('put', 'put', 'put', 'put', 'remove', 'lock'), { maxLength: 16, size: 'max' })
const scenarios = fc.record({
  callsBefore: calls,
  fault: fc.constantFrom(...(Object.keys(DAMAGES) as (keyof typeof DAMAGES)[])),
  callsAfter: calls,
  valueBytes: fc.constantFrom(10, 9000, 20_000),
})
type Scenario = typeof scenarios extends fc.Arbitrary<infer Value> ? Value : never

/** Returns whether the store needed a repair. */
async function runScenario(open: Open, { callsBefore, fault, callsAfter, valueBytes }: Scenario): Promise<boolean> {
  const { store, setDamage, isDamaged, repair } = damagingStore()
  const names: string[] = []
  /** The last state before the damage, and each later one. */
  let allowedStates = ['']
  /** The key of the last `lock` that has resolved. */
  let unlockKey = generateUnlockKey()
  let count = 100

  const run = async (subject: Subject, call: Scenario['callsBefore'][number]): Promise<void> => {
    if (call === 'put') {
      count += 1
      names.push(`name-${count}`)
      await subject.put(`name-${count}`, 'v'.repeat(valueBytes))
    } else if (call === 'lock') {
      const nextKey = generateUnlockKey()
      await subject.lock({ unlockKey: nextKey })
      unlockKey = nextKey
    } else if (names.length > 0) await subject.remove(names.shift()!)
  }
  for (const sequence of [callsBefore, callsAfter]) {
    const subject = await open({ store, unlockKey })
    for (const call of sequence) {
      const [{ status }] = await Promise.allSettled([run(subject, call)])
      allowedStates = [...(isDamaged() ? allowedStates : []), names.join()]
      if (status === 'fulfilled') continue
      expect(isDamaged()).toBe(true)
      break
    }
    await subject.close().catch(() => expect(isDamaged()).toBe(true))
    setDamage(DAMAGES[fault])
  }

  setDamage(null)
  const unrepaired = await open({ store, unlockKey }).catch(() => null)
  if (unrepaired === null) repair()
  const survivor = unrepaired ?? (await open({ store, unlockKey }))
  expect(allowedStates).toContain((await survivor.names()).join())
  await survivor.close()
  return unrepaired === null
}

it.each(Object.entries(SUBJECTS))(
  '%s keeps a whole state in a store that changes or cuts records',
  async (_name, open) => {
    catchWarnings()
    let repairs = 0
    const property = fc.property(scenarios, async (scenario) => {
      if (await runScenario(open, scenario)) repairs += 1
    })
    await fc.assert(property, { seed: SEED, numRuns: RUNS, endOnFailure: true })
    expect(repairs).toBeGreaterThan(0)
  },
  RUNS * 10_000,
)

it('keeps a snapshot that fits between two that are cut', async () => {
  catchWarnings()
  const puts = (count: number) => Array.from({ length: count }, () => 'put' as const)
  // Six values exceed 64 KiB. The first removal leaves five, and the second leaves six.
  const callsAfter = [...puts(6), 'remove' as const, ...puts(2), 'remove' as const]
  const scenario: Scenario = { callsBefore: [], fault: 'cuts at 64 KiB', callsAfter, valueBytes: 9000 }
  expect(await runScenario(SUBJECTS['openSecrets']!, scenario)).toBe(true)
})
