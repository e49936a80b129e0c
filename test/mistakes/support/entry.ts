// An entry of the catalogue is a short, correct program. Each sweep runs it in its own way.
import { AsyncLocalStorage } from 'node:async_hooks'
import { expect } from 'vitest'
import { PACKAGES } from './packages.ts'
import type { EXCEPTIONS } from './reasons.ts'
import { type Around, watcher } from './watch.ts'

/** The same changes in each run. Set `SEED` to try others. */
export const SEED = Number(process.env['SEED'] ?? 1)

/** The value for each secret, passphrase and log entry. Tokens, unlock keys and keys in PEM are known by their form. */
export const SECRET = 'canary-7f3a-of-a-secret'

/** What an entry gets. The sweeps see each call of the four packages, and each call of what these return. */
export type Host = typeof PACKAGES & {
  /** Shows the sweeps another module, or with a name, a function or a block that was opened elsewhere. */
  readonly watch: ReturnType<typeof watcher>
  /** Expects an error, and returns it. */
  readonly fails: (work: () => unknown) => Promise<unknown>
  /** Declares a further value that nothing may print, such as a raw key. */
  readonly canary: <Value extends string | Uint8Array>(value: Value) => Value
  /** Logs a value that is no result, error or argument of a callback. */
  readonly log: (name: string, value: unknown) => void
  /** Runs the work for three users at once, each in an async context of its own. */
  readonly together: <Result>(work: (user: string, index: number) => Result) => Promise<Awaited<Result>[]>
  /** In a callback or a port: it must run in the context of this user. Without a user, in that of the opening. */
  readonly runsAs: (user?: string) => void
}

/**
 * The places that a sweep leaves out, with reasons. A key has places such as `openCa 0.root, openCa.sign result`, where
 * a number is the position of an argument. A place includes its fields, and `*` stands for any name.
 */
export type Exceptions = Readonly<Record<string, keyof typeof EXCEPTIONS>>

export interface Entry {
  /** Runs several times, so it closes what it opens. Its result is a part of the outcome. */
  readonly program: (host: Host) => unknown
  /** Whether a sweep may repeat the calls with wrong arguments. */
  readonly isPure: boolean
}

/** Returns its findings. Each begins with a place. */
export type Sweep = (entry: Entry, isExcepted: (place: string) => boolean) => Promise<Iterable<string>>

export const currentUser = new AsyncLocalStorage<string>()
const USERS = ['alice', 'bob', 'carol']

export async function runEntry({ program }: Entry, around: Around, own: Partial<Host> = {}): Promise<unknown> {
  const watch = watcher(around)
  const users = USERS.map((_, at) => USERS[(at + SEED - 1) % USERS.length]!)
  return await program({
    identity: watch(PACKAGES.identity),
    tokens: watch(PACKAGES.tokens),
    secrets: watch(PACKAGES.secrets),
    raftlog: watch(PACKAGES.raftlog),
    watch,
    fails: async (work) =>
      await (async () => await work())().then(
        () => expect.unreachable(`no error from ${String(work)}`),
        (error: unknown) => error,
      ),
    canary: (value) => value,
    log: () => undefined,
    together: async (work) => await Promise.all(users.map((user, at) => currentUser.run(user, work, user, at))),
    runsAs: () => undefined,
    ...own,
  })
}
