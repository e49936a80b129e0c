// The blocks on which a run makes its calls: a journal and the join tokens through their public calls, and a table of
// texts. The table uses the inner calls on which all blocks are built, so that a run also sees each decision.
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { Store } from '@leastwise/identity/node'
import type * as RaftLog from '@leastwise/raftlog/node'
import type * as Tokens from '@leastwise/tokens/node'
import type { BlockName } from '../../../../packages/base/src/node/block/open-block.ts'
import type { StateRules } from '../../../../packages/base/src/node/block-state/state-types.ts'
import type * as Base from '../../../../packages/base/src/node/index.ts'
import type { Note } from './faulty-database.ts'
import { calculateFor } from './simulation.ts'

/** The modules of one release. */
export interface Release {
  readonly base: typeof Base
  readonly raftlog: typeof RaftLog
  readonly tokens: typeof Tokens
}

interface Options {
  readonly store: Store
  readonly unlockKey?: string | string[]
  readonly onEvent: (event: unknown) => void
}

/** One open block. */
export interface Subject {
  readonly set: (key: string, bytes: number) => Promise<unknown>
  readonly remove: (key: string) => Promise<unknown>
  /** Further calls by their names. */
  readonly others: Readonly<Record<string, () => Promise<unknown>>>
  readonly lock: (options: { readonly unlockKey: string }) => Promise<void>
  readonly close: () => Promise<void>
  readonly describe: () => string
}

export type OpenSubject = (release: Release, options: Options, note: Note) => Promise<Subject>

type Table = Readonly<Record<string, string>>
type Change = readonly [key: string, value: string | null]

class Refusal extends Error {
  readonly code: string
  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** Describes a result or a state briefly. Long texts are all alike, so only their lengths count. */
export function summarize(value: unknown): string {
  const shorten = (_: string, item: unknown): unknown =>
    typeof item === 'string' && item.length > 200 ? item.length : item
  const json = JSON.stringify(value ?? null, shorten)
  return json.length > 200 ? createHash('sha1').update(json).digest('hex') : json
}

function evolve({ ...table }: Table, [key, value]: Change): Table {
  if (value === null) Reflect.deleteProperty(table, key)
  else Reflect.set(table, key, value)
  return table
}

/** Two servers that count at the same time must not lose a step. */
const increment = (table: Table): Change[] => [['count', String(Number(table['count'] ?? 0) + 1)]]

function incrementSlowly(table: Table): Change[] {
  calculateFor(6)
  return increment(table)
}

function refuseIfOdd(table: Table): Change[] {
  if (Number(table['count']) % 2 === 1) throw new Refusal('ODD', 'the count is odd')
  return []
}

function refuse(): never {
  throw new Refusal('REFUSED', 'this call is always refused')
}

function tableNamed(name: BlockName, moreRules: Partial<StateRules<Table, Change>> = {}): OpenSubject {
  const rules = { initial: {}, evolve, snapshot: Object.entries, create: () => [], ...moreRules }
  return async ({ base }, options, note) =>
    await base.openBlock(name, options, Refusal, async (block) => {
      const stored = await base.openBlockState<Table, Change>(block, rules)
      const describe = (): string =>
        `${summarize(stored.state())}, current until ${stored.currentUntil()}, in doubt: ${stored.isInDoubt()}`
      const noted = (decide: (table: Table) => Change[]) => (table: Table) => {
        note(`decides on ${summarize(table)}`)
        return decide(table)
      }
      stored.listen(() => note(`listener: ${describe()}`))
      return {
        ...block.methods(stored.rewrap),
        describe,
        set: async (key, bytes) => await stored.commit(noted(() => [[key, 'x'.repeat(bytes)]])),
        remove: async (key) => await stored.rewrite(noted(() => [[key, null]])),
        others: {
          increment: async () => await stored.commit(noted(increment)),
          incrementSlowly: async () => await stored.commit(noted(incrementSlowly)),
          incrementIfEven: async () =>
            await stored.commit(noted((table) => [...refuseIfOdd(table), ...increment(table)])),
          incrementIfOdd: async () =>
            await stored.commit(noted((table) => (Number(table['count']) % 2 === 1 ? increment(table) : []))),
          refuseIfOdd: async () => await stored.commit(noted(refuseIfOdd)),
          refuseRewrite: async () => await stored.rewrite(noted(refuse)),
          sync: async () => await stored.sync(),
          syncAndTidy: async () => await stored.sync(noted((table) => ('a' in table ? [['a', null]] : []))),
        },
      }
    })
}

const journal: OpenSubject = async ({ raftlog }, options) => {
  const decide = (table: Table, command: (table: Table) => Change[]): Change[] => command(table)
  const opened = await raftlog.openJournal({ ...options, initial: {}, evolve, decide })
  return {
    lock: opened.lock,
    close: opened.close,
    describe: () => summarize(opened.state),
    set: async (key, bytes) => await opened.append([key, 'x'.repeat(bytes)]),
    remove: async (key) => await opened.append([key, null]),
    others: {
      increment: async () => await opened.commit(increment),
      incrementSlowly: async () => await opened.commit(incrementSlowly),
      refuseIfOdd: async () => await opened.commit(refuseIfOdd),
      sync: opened.sync,
    },
  }
}

const joinTokens: OpenSubject = async ({ tokens }, options) => {
  const trustBundle = readFileSync('test/vectors/identity/cfssl/root.pem', 'utf8')
  const opened = await tokens.openJoinTokens({ ...options, trustBundle })
  return {
    lock: opened.lock,
    close: opened.close,
    describe: () => summarize(opened.list()),
    set: async () => await opened.create({ role: 'worker' }),
    remove: async () => await opened.revoke(opened.list().at(-1)?.id ?? 'unknown'),
    others: {
      rotate: async () => await opened.rotate({ role: 'worker' }),
      redeem: async () => await opened.redeem((await opened.create({ role: 'worker' })).token),
    },
  }
}

const IN_PARTS = { refuseParts: (fault: string) => new Refusal('PARTS', fault) }

export const SUBJECTS: Readonly<Record<string, OpenSubject>> = {
  'a table in whole records': tableNamed('ca'),
  'a table in parts': tableNamed('secrets', IN_PARTS),
  'a table with the rules of a journal': tableNamed('journal', { ...IN_PARTS, isUndoSlow: true }),
  'a table with the rules of an identity': tableNamed('identity'),
  'a journal': journal,
  'join tokens': joinTokens,
}
