import * as fc from 'fast-check'
import { expect } from 'vitest'
import type { Entry } from '../system.ts'
import { type Command, command } from './command.ts'

const trouble = fc.constantFrom<Entry['trouble']>('decide throws', 'evolve throws', 'no state')

/** Commits entries at once. Each caller gets the state after its own entry, and a refused entry leaves no trace. */
const commit = (troubles: readonly Entry['trouble'][]): Command =>
  command(`commit ${troubles.map((one) => one ?? 'fine').join(', ')}`, async (model, system) => {
    const manager = await system.manager()
    const entries = troubles.map((one) => ({
      text: `entry ${(model.counter += 1)}`,
      ...(one === undefined ? {} : { trouble: one }),
    }))
    const results = await Promise.allSettled(
      entries.map(async (entry) => [...(await manager.commit('ledger', entry)).texts]),
    )
    for (const [at, entry] of entries.entries()) {
      if (entry.trouble === undefined) model.entries.push(entry.text)
      const expected = entry.trouble === undefined ? { value: model.entries } : { status: 'rejected' }
      expect(results[at], entry.text).toMatchObject(expected)
    }
  })

export const ownStateCommands: readonly fc.Arbitrary<Command>[] = [
  fc.array(fc.option(trouble, { nil: undefined, freq: 2 }), { minLength: 1, maxLength: 4 }).map(commit),
]
