// The defaults of `openJournal`, and the checks of a caller's mistakes.

import { checkOptions, OPTION_TYPES } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node'
import { type OriginalOf, parseVersionedDeciders, type VersionedDeciders } from '../app-state/rules.ts'
import type { JournalOptions, StoreJournalOptions } from './journal-types.ts'

export type AnyOptions<State, Event, Command> = JournalOptions<State, Event, Command> &
  StoreJournalOptions<State, Event, Command>

const JOURNAL_OPTION_TYPES = {
  directory: 'the path of a directory',
  clock: 'an object?',
  decide: 'a function?',
  evolve: 'a function',
  initial: 'anything',
  migrate: 'a function?',
  name: 'a string?',
  onEvent: 'a function?',
  previous: 'an object?',
  recover: 'a function?',
  store: 'an object?',
  unlockKey: 'an unlock key or a pair of keys?',
  version: 'a whole number from 1 up?',
  waitForDirectoryMs: 'a whole number?',
} as const

interface JournalArguments<State, Command, Event> {
  /** Whether the journal is in a store, to which other processes may write too. */
  readonly isShared: boolean
  readonly decide: AnyOptions<State, Event, Command>['decide']
  readonly rules: VersionedDeciders
  readonly onEvent: AnyOptions<State, Event, Command>['onEvent']
  readonly clock: NonNullable<AnyOptions<State, Event, Command>['clock']>
}

export function readJournalOptions<State, Command, Event>(
  options: AnyOptions<State, Event, Command>,
  originalOf: OriginalOf,
): JournalArguments<State, Command, Event> {
  const isShared = (Object(options) as Partial<typeof options>).store !== undefined
  const types = isShared
    ? ({ ...JOURNAL_OPTION_TYPES, directory: 'the path of a directory?' } as const)
    : JOURNAL_OPTION_TYPES
  const { decide, onEvent, clock = systemClock } = checkOptions('openJournal', options, types, OPTION_TYPES)
  const rules = parseVersionedDeciders('openJournal', options, [], originalOf)
  const { flaw } = rules.current.initial
  if (flaw !== null) throw new TypeError(`openJournal: ${flaw}`)
  return { isShared, decide, rules, onEvent, clock }
}
