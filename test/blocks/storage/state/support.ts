import { onTestFinished, vi } from 'vitest'
import { type BlockOptions, openBlock, type WithStorage } from '../../../../blocks/storage/src/block/open-block.ts'
import { openBlockState } from '../../../../blocks/storage/src/state/block-state.ts'
import type { StateRules } from '../../../../blocks/storage/src/state/commits/state-types.ts'
import type { Store } from '../../../../blocks/storage/src/stores/store.ts'
import { testStore } from '../../../support/test-store.ts'

class Refusal extends Error {
  readonly code: string
  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

export type Table = Readonly<Record<string, string>>
type Change = readonly [key: string, value: string | null]

export const newKey = (letter: string): string => `SWMKEY-1-${letter.repeat(42)}A`

/** Opens a block whose state is a table of texts. The value `bad` makes `evolve` throw. */
export async function openTable(options: WithStorage<BlockOptions>, more: Partial<StateRules<Table, Change>> = {}) {
  return await openBlock('tokens', options, Refusal as never, async (block) => {
    const stored = await openBlockState<Table, Change>(block, {
      initial: {},
      evolve: ({ ...table }, [key, value]) => {
        if (value === 'bad') throw new Error('evolve has refused')
        if (value === null) Reflect.deleteProperty(table, key)
        else Reflect.set(table, key, value)
        return table
      },
      snapshot: Object.entries,
      create: () => [],
      ...more,
    })
    const methods = block.methods(stored.rewrap)
    onTestFinished(methods.close)
    return {
      ...stored,
      ...methods,
      keys: () => Object.keys(stored.state()),
      set: async (key: string, value = '') => await stored.commit(() => [[key, value]]),
      remove: async (key: string) => await stored.rewrite(() => [[key, null]]),
    }
  })
}

/** The rules of a state that a store has in parts from the start. */
export const IN_PARTS = { refuseParts: (fault: string) => new Error(fault) }

/** A store without polls, whose calls a test can count and replace. */
export function spiedStore() {
  const table = testStore()
  const { read, append, trim } = table.store
  const spies = { read: vi.fn(read), append: vi.fn(append), trim: vi.fn(trim), pollMs: 60_000 } satisfies Store
  const hasParts = (): boolean => table.bytes().includes('leastwise-tokens 3 part ')
  return { ...table, real: { ...table.store, pollMs: 60_000 }, store: spies, hasParts }
}

/** Hides the warnings of a test, and returns a function that lists their codes. */
export function catchWarnings(): () => unknown[] {
  const spy = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.map(([, options]) => (options as { readonly code?: string } | undefined)?.code)
}
