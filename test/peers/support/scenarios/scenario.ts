// A scenario makes random calls with faults on one release, and notes all that a program could observe. Its choices
// depend only on its seed. So two releases behave alike if their traces are equal.

import { syncBuiltinESMExports } from 'node:module'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { inspect } from 'node:util'
import { errorCodeOf } from '@leastwise/base'
import type * as pureIdentity from '@leastwise/identity'
import type * as identity from '@leastwise/identity/node'
import type * as pureRaftlog from '@leastwise/raftlog'
import type * as raftlog from '@leastwise/raftlog/node'
import type * as secrets from '@leastwise/secrets/node'
import type * as pureSecrets from '@leastwise/secrets/parts'
import type * as pureTokens from '@leastwise/tokens'
import type * as tokens from '@leastwise/tokens/node'
import type * as trust from '@leastwise/trust/node'
import type { Dice } from '../../../support/dice.ts'

/** The calls of one release that the scenarios use. */
export type Release = Pick<typeof identity, 'openCa' | 'openIdentity'> &
  Pick<typeof pureIdentity, 'issueCertificate' | 'issueHostCertificate' | 'openAuthority' | 'selfSignedRoot'> &
  Pick<typeof pureIdentity, 'parseCsr' | 'renewalDelay' | 'verifyPeer'> &
  Pick<typeof tokens, 'openJoinTokens'> &
  Pick<typeof pureTokens, 'mintJoinToken' | 'redeemJoinToken' | 'tokenRegistry'> &
  Pick<typeof raftlog, 'openJournal' | 'openRaftStorage'> &
  Pick<typeof pureRaftlog, 'openEnvelope'> &
  Pick<typeof pureSecrets, 'deliver' | 'memoryMount' | 'planDelivery' | 'withdraw' | 'withdrawExcept'> &
  Pick<typeof secrets, 'openSecrets' | 'receiveSecrets'> &
  Pick<typeof trust, 'createPublisher' | 'openPublisher'>

export interface Stage {
  readonly release: Release
  readonly dice: Dice
  readonly trace: Trace
  /** An empty directory. */
  readonly directory: string
}

export interface Scenario {
  readonly play: (stage: Stage) => Promise<void>
  readonly seeds: number
  /** Texts that the traces of these seeds must have. They show that the scenario still reaches its rare cases. */
  readonly cases: readonly string[]
}

const textOf = (value: unknown): string =>
  typeof value === 'string' ? value : inspect(value, { depth: null, breakLength: Infinity, compact: true })

export const describeError = (error: unknown): string => `${errorCodeOf(error) ?? 'error'}: ${(error as Error).message}`

export class Trace {
  readonly lines: string[] = []
  readonly #directory: string
  readonly #names = new Map<string, string>()

  constructor(directory: string) {
    this.#directory = directory
  }

  note(...parts: readonly unknown[]): void {
    this.lines.push(parts.map(textOf).join(' ').replaceAll(this.#directory, 'DIR'))
  }

  /** Returns a name for a random value, such as a key. The names count the values in the order of their first use. */
  nameOf(value: string): string {
    if (!this.#names.has(value)) this.#names.set(value, `#${this.#names.size}`)
    return this.#names.get(value)!
  }

  /** Replaces each random id of 16 hexadecimal digits by its name. */
  withNamedIds(text: string): string {
    return text.replaceAll(/\b[0-9a-f]{16}\b/g, (id) => this.nameOf(id))
  }

  /** Takes a detail that may differ between the releases out of the lines so far. */
  leaveOut(detail: RegExp | string): void {
    for (const [index, line] of this.lines.entries()) this.lines[index] = line.replaceAll(detail, '')
  }

  /** Replaces each id of a node or a token, and each serial number, in the lines so far. */
  nameLongIds(): void {
    for (const [index, line] of this.lines.entries())
      this.lines[index] = line.replaceAll(/\b[0-9a-z]{25,}\b/g, (id) => this.nameOf(id))
  }

  /** Like `call`. A stack trace has only ten frames, so this also notes whether that of an error reaches the caller. */
  async callWithStack<Result>(
    label: string,
    call: () => Promise<Result>,
    describe?: (result: Result) => unknown,
  ): Promise<void> {
    const applicationCall = async (): Promise<Result> => {
      try {
        return await call()
      } catch (error) {
        this.note(label, 'names its caller:', (error as Error).stack?.includes(applicationCall.name))
        throw error
      }
    }
    await this.call(label, applicationCall, describe)
  }

  /** Notes how a call ends, and returns its result. After an error, it returns undefined. */
  async call<Result>(
    label: string,
    call: () => Promise<Result>,
    describe: (result: Result) => unknown = (result) => result,
  ): Promise<Result | undefined> {
    try {
      const result = await call()
      this.note(label, 'returns', describe(result))
      return result
    } catch (error) {
      this.note(label, 'throws', describeError(error))
      return undefined
    }
  }
}

/** Replaces a function of one of Node's modules, also for the code that has imported it already. */
export function replaceBuiltin(module: object, name: string, replacement: unknown): Disposable {
  const original: unknown = Reflect.get(module, name)
  const install = (value: unknown): void => {
    Reflect.set(module, name, value)
    syncBuiltinESMExports()
  }
  install(replacement)
  return { [Symbol.dispose]: () => install(original) }
}

/** The packages measure how long their work takes, and then rest or save a checkpoint. That must not vary. */
export const stopTime = (): Disposable => replaceBuiltin(performance, 'now', () => 0)

const QUIET_TURNS = 10

/** Waits until the process has had no file operation for several turns of the event loop. */
export async function settle(): Promise<void> {
  for (let quietTurns = 0; quietTurns < QUIET_TURNS; quietTurns += 1) {
    await nextTurn()
    if (process.getActiveResourcesInfo().some((resource) => /^(FSReq|CloseReq)/.test(resource))) quietTurns = 0
  }
}
