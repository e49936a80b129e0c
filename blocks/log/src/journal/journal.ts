import {
  ANYTHING,
  checkArgument,
  copyWithKeys,
  DIRECTORY,
  FUNCTION,
  keepLoadingContext,
  OBJECT,
  optional,
  POSITIVE_WHOLE_NUMBER,
  type Rules,
  readOptions,
  textRule,
} from '@leastwise/base'
import { BLOCK_OPTIONS } from '@leastwise/storage/block/open-block.ts'
import { parseVersionedDeciders } from '../app-state/rules.ts'
import { type AnyOptions, type DeciderJournal, type JournalOptions, type StoreJournalOptions } from './journal-types.ts'

// Remembers the async context of the import, which belongs to no request. A journal in a store runs its writes in it.
keepLoadingContext()

const JOURNAL_NAME = /* @__PURE__ */ textRule('1 to 64 lower-case letters, digits or hyphens', (name) =>
  /^[a-z0-9][a-z0-9-]{0,63}$/.test(name),
)

/** Checks the options. The functions of the decider still get `given` as `this`. */
function readJournalOptions(given: AnyOptions): AnyOptions {
  const rules: Rules<AnyOptions> = {
    ...BLOCK_OPTIONS,
    name: optional(JOURNAL_NAME),
    initial: ANYTHING,
    evolve: FUNCTION,
    decide: optional(FUNCTION),
    version: optional(POSITIVE_WHOLE_NUMBER),
    previous: optional(OBJECT),
    migrate: optional(FUNCTION),
    recover: optional(FUNCTION),
  }
  const options = readOptions('openJournal', given, rules)
  const { directory, store, name, decide } = options
  if (store === undefined) checkArgument('openJournal', 'directory', directory, DIRECTORY)
  else if ((directory as unknown) !== undefined)
    throw new TypeError('openJournal: give directory or store, and not both')
  if (store === undefined && name !== undefined)
    throw new TypeError(
      'openJournal: name needs store; without a store, omit name, and give each journal its own directory',
    )
  return decide === undefined ? options : Object.assign(options, { decide: decide.bind(given) })
}

/** Options of {@link openJournal}, with `directory` or `store`. */
export type OpenJournalOptions<State, Event, Command = never> =
  JournalOptions<State, Event, Command> | StoreJournalOptions<State, Event, Command>

/**
 * Opens an encrypted journal of events in a directory or a store, and creates it the first time. With `decide`, the
 * journal also takes commands.
 *
 * @throws {@link RaftLogError} `KEYS_LOCKED` if the journal is locked and no key is given, `KEYS_WRONG` if the key is
 *   wrong, `NOT_LOCKED` if a key is given for a journal that is not locked, `LOG_BUSY` if it is open already,
 *   `LOG_MISSING` if it has lost its log or its keys, `STATE_TOO_NEW` if a higher `version` has written it,
 *   `STATE_UNREADABLE` if `evolve` fails on a stored event, `DATA_DIRECTORY_OPEN` and the like if the directory is not
 *   safe, `STORE_FAILED` if a call of the store fails.
 * @throws TypeError for an option that does not exist, and for a state that cannot be stored.
 *
 * @example
 * ```ts
 * import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
 *
 * const unlockKey = generateUnlockKey() // Store it safely: the journal does not open without it.
 * const evolve = (sum: number, event: { amount: number }) => sum + event.amount
 * const options = { directory: 'sales', unlockKey, initial: 0, evolve }
 *
 * const journal = await openJournal(options)
 * await journal.append({ amount: 5 }) // encrypted and on the disk when this resolves
 * await journal.close()
 *
 * await using reopened = await openJournal(options)
 * assert.equal(reopened.state, 5)
 * ```
 */
export async function openJournal<State, Event, Command = never>(
  options: OpenJournalOptions<State, Event, Command>,
): Promise<DeciderJournal<State, Command, Event>> {
  // The options are copied before the first `await`, so that the application may change them, or wipe its keys.
  const copies = new Map<object, object>()
  const [own, wipe] = copyWithKeys(options as AnyOptions, copies)
  try {
    const checked = readJournalOptions(own)
    const originalInitial = [...copies].find(([, copy]) => copy === own.initial)?.[0]
    const rules = parseVersionedDeciders('openJournal', own, originalInitial)
    if (rules.current.initial.flaw !== null) throw new TypeError(`openJournal: ${rules.current.initial.flaw}`)
    // The rest is loaded on demand, because a user of `openLog` does not need it.
    const { openCheckedJournal } = await import('./open-journal.ts')
    return (await openCheckedJournal(checked, rules)) as DeciderJournal<State, Command, Event>
  } finally {
    wipe()
  }
}
