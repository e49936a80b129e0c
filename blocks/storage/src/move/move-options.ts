// The options of `moveBlocks`, and their checks.

import { checkArgument, type Rule, type Rules, readOptions } from '@leastwise/base/arguments/read-options.ts'
import {
  BOOLEAN,
  DIRECTORY,
  FUNCTION,
  listOf,
  OBJECT,
  oneOf,
  optional,
  UNLOCK_KEYS,
} from '@leastwise/base/arguments/rules.ts'
import type { Store } from '../stores/store.ts'

/** The options of `moveBlocks`. */
export interface MoveBlocksOptions {
  /** The source, which has the state now. */
  readonly from: { readonly directory: string } | { readonly store: Store }
  /** The target. It must have no state of these blocks, not even one that has moved away. */
  readonly to?: { readonly directory: string } | { readonly store: Store }
  /** In place of `to`: lets the source open again. It lacks all changes of the target, which must never run again. */
  readonly targetIsLost?: boolean
  /** The key of the source, which locks the target too. Of a pair, either opens the source, and the first locks. */
  readonly unlockKey: string | Uint8Array | readonly (string | Uint8Array)[]
  /** The blocks that move. Each must exist in the source. The default is all three. */
  readonly blocks?: readonly ('ca' | 'secrets' | 'tokens')[]
}

/** The CA is the first to close and the last to open. So no server starts with only some of the blocks. */
const NAMES = ['ca', 'secrets', 'tokens'] as const
export type MovableBlock = (typeof NAMES)[number]

type Storage = MoveBlocksOptions['from']

const STORAGE: Rule = { ...OBJECT, expected: '{ directory } or { store }' }
const BLOCK_NAMES: Rule = listOf('a list with only ca, tokens or secrets', oneOf(...NAMES))

const OPTIONS: Rules<MoveBlocksOptions> = {
  from: STORAGE,
  to: optional(STORAGE),
  targetIsLost: optional(BOOLEAN),
  unlockKey: UNLOCK_KEYS,
  blocks: optional({ ...BLOCK_NAMES, test: (names) => BLOCK_NAMES.test(names) && (names as unknown[]).length > 0 }),
}

function readStorage(option: 'from' | 'to', given: { readonly directory?: string; readonly store?: Store }): Storage {
  const rules = { directory: optional(DIRECTORY), store: optional(OBJECT) }
  const { directory, store } = readOptions(`moveBlocks: ${option}`, given, rules)
  if (directory !== undefined && store === undefined) return { directory }
  if (directory !== undefined || store === undefined)
    throw new TypeError(`moveBlocks: give either ${option}.directory or ${option}.store`)
  for (const method of ['read', 'append'] as const)
    checkArgument('moveBlocks', `${option}.store.${method}`, store[method], FUNCTION)
  return { store }
}

/** The checked options of `moveBlocks`. */
interface MoveSettings extends Pick<MoveBlocksOptions, 'from' | 'unlockKey'> {
  readonly to: Storage | undefined
  /** The chosen blocks, in the order in which they close. */
  readonly names: readonly MovableBlock[]
}

export function readMoveOptions(given: MoveBlocksOptions): MoveSettings {
  const { from, to, unlockKey, targetIsLost = false, blocks = NAMES } = readOptions('moveBlocks', given, OPTIONS)
  if (targetIsLost === (to !== undefined))
    throw new TypeError('moveBlocks: give either the option to, or targetIsLost: true')
  return {
    from: readStorage('from', from),
    to: to === undefined ? undefined : readStorage('to', to),
    unlockKey,
    names: NAMES.filter((name) => blocks.includes(name)),
  }
}
