// The options of `moveBlocks`, and their checks.

import { checkOption, checkOptions, OPTION_TYPES } from '../../arguments/argument-checks.ts'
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

const TYPES = {
  ...OPTION_TYPES,
  'true or false': (value: unknown): boolean => typeof value === 'boolean',
  '{ directory } or { store }': OPTION_TYPES['an object'],
  'a list with only ca, tokens or secrets': (value: unknown): boolean =>
    Array.isArray(value) && value.length > 0 && Array.from<MovableBlock>(value).every((name) => NAMES.includes(name)),
}
const OPTIONS = {
  from: '{ directory } or { store }',
  to: '{ directory } or { store }?',
  targetIsLost: 'true or false?',
  unlockKey: 'an unlock key or a pair of keys',
  blocks: 'a list with only ca, tokens or secrets?',
} as const
const STORAGE = { directory: 'the path of a directory?', store: 'an object?' } as const

function checkStorage(option: 'from' | 'to', given: { readonly directory?: string; readonly store?: Store }): void {
  const { directory, store } = checkOptions(`moveBlocks: ${option}`, given, STORAGE, TYPES)
  if ((directory === undefined) === (store === undefined))
    throw new TypeError(`moveBlocks: give either ${option}.directory or ${option}.store`)
  if (store === undefined) return
  for (const method of ['read', 'append'] as const)
    checkOption('moveBlocks', `${option}.store.${method}`, store[method], 'a function', TYPES)
}

/** Validates the options, and returns the chosen blocks in the order in which they close. */
export function blocksToMove(options: MoveBlocksOptions): readonly MovableBlock[] {
  const { from, to, targetIsLost = false, blocks = NAMES } = checkOptions('moveBlocks', options, OPTIONS, TYPES)
  if (targetIsLost === (to !== undefined))
    throw new TypeError('moveBlocks: give either the option to, or targetIsLost: true')
  checkStorage('from', from)
  if (to !== undefined) checkStorage('to', to)
  return NAMES.filter((name) => blocks.includes(name))
}
