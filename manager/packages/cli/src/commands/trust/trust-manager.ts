import { asError, toPublicError } from '@leastwise/contract'
import type { PublicationSync, PublicationSyncOptions } from '@leastwise/operator/publication-sync'
import { TrustError } from '@leastwise/trust'
import type { PublicationExchange } from '@leastwise/trust/node'
import type { ParsedArguments } from '../../flags/command.ts'
import { readTargetManager, targetManagerOptions } from '../../flags/target.ts'
import { createRemotePublicationSync } from '../../remote-publication.ts'

/** The options with which a `trust` command names the manager that carries the publication. */
export const TRUST_MANAGER_OPTIONS = { ...targetManagerOptions, postgres: { type: 'boolean' } } as const

/** The manager of a `trust` command. Without a manager, the calls do nothing. */
export interface TrustManager extends AsyncDisposable {
  /**
   * Compares the directory with the manager's publication.
   *
   * @throws TrustError `PUBLICATION_BEHIND`, or the error of a manager that a flag names.
   */
  readonly check: (publisher: PublicationExchange) => Promise<void>
  /** Sends the publication. Returns the error that the command must end with, after it has printed its result. */
  readonly upload: (publisher: PublicationExchange) => Promise<Error | null>
}

/**
 * Opens the manager that the flags or `LEASTWISE_DATA` name. If only the variable names it, it need not run, because
 * operators may sign before a manager exists.
 */
export async function openTrustManager(given: ParsedArguments, options: PublicationSyncOptions): Promise<TrustManager> {
  const isRequired = Object.keys(TRUST_MANAGER_OPTIONS).some((flag) => given.options[flag] !== undefined)
  const visitor =
    given.options['postgres'] === true
      ? await (await import('../../temporary-replica.ts')).startTemporaryReplica(given)
      : null
  const isNamed = isRequired || (process.env['LEASTWISE_DATA'] ?? '') !== ''
  let manager = visitor?.directory ?? (isNamed ? await readTargetManager(given) : null)
  const ask = async (publisher: PublicationExchange, step: keyof PublicationSync): Promise<void> => {
    if (manager === null) return
    try {
      await createRemotePublicationSync(publisher, manager, options)[step]()
    } catch (error) {
      if (isRequired || error instanceof TrustError) throw error
      manager = null
      const { code } = toPublicError(error)
      options.warn(
        `the manager of LEASTWISE_DATA was not asked (${code}); to send it the publication later, run trust renew DIR`,
      )
    }
  }
  return {
    check: async (publisher) => {
      await ask(publisher, 'check')
    },
    upload: async (publisher) => await ask(publisher, 'upload').then(() => null, asError),
    [Symbol.asyncDispose]: async () => {
      await visitor?.[Symbol.asyncDispose]()
    },
  }
}
