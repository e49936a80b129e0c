import { type Notifier, raceJobs } from '@leastwise/base'
import { asError, errorCodeOf } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { TaskFileValues } from '../../identities/identity-renewer.ts'
import type { SecretReporter } from '../receipts/secret-reports.ts'
import type { VersionsBySecretId } from '../tasks/task-secrets.ts'
import type { GrantedSecretStore, GrantedValue } from './granted-values.ts'
import { notGrantedError } from './secret-requests.ts'

/** The granted secrets of a node with their versions. Reading one does not count as using it. */
export interface GrantAccess extends Pick<GrantedSecretStore, 'find'> {
  /** Requests a value until it is in memory, within a time limit. */
  readonly load: (name: string, signal: AbortSignal) => Promise<unknown>
  /** Requests a value once, and waits a short time for it. */
  readonly request: (name: string, signal: AbortSignal) => Promise<void>
  /** Notifies at each new session and each assignment set. */
  readonly received: Notifier
  readonly reporter: SecretReporter
}

/** Granted secrets in the form that the files of a task are made from. */
export interface GrantedFileValues extends TaskFileValues {
  /** Reports the use of the files as the node's own use of the secrets. */
  readonly reporter: SecretReporter
  /** Calls `onChange` when a value may have changed, until the signal aborts. Rejects when a grant is revoked. */
  readonly follow: (onChange: () => void, signal: AbortSignal) => Promise<void>
}

/** Adds the secret's name to a refusal. */
const withName =
  (name: string) =>
  (error: unknown): never => {
    const code = errorCodeOf(error)
    const isRefusal = code === 'SECRET_NOT_GRANTED' || code === 'SECRET_EXPIRED'
    throw isRefusal ? new SecretsError(code, `${name}: ${asError(error).message}`) : error
  }

/**
 * Waits until the node has these granted secrets.
 *
 * @param names - The names of the secrets, by ids that the caller has chosen.
 * @throws the errors of `agent.secrets.get`.
 */
export async function openGrantedFileValues(
  grants: GrantAccess,
  names: ReadonlyMap<string, string>,
  signal: AbortSignal,
): Promise<GrantedFileValues> {
  const { reporter } = grants
  const find = (name = ''): GrantedValue | null => grants.find(name.toLowerCase())
  await Promise.all(
    [...names.values()].map(async (name) => await grants.load(name.toLowerCase(), signal).catch(withName(name))),
  )
  /** Returns the current value, and during a rotation the other valid value, of one secret. */
  const valuesOf = (id: string) => {
    const found = find(names.get(id))
    return [...(found?.secret.values ?? [])].flatMap(([own, held]) =>
      found !== null && own.startsWith(found.id) ? [{ id: id + own.slice(found.id.length), ...held }] : [],
    )
  }
  const reportEach = (versions: VersionsBySecretId, report: SecretReporter['taken']): void => {
    for (const [id, version] of versions) {
      const found = find(names.get(id))
      if (found?.secret.values.get(found.id)?.version === version) report(found.id, new Map([[found.id, version]]))
    }
  }
  let taken: VersionsBySecretId = new Map()
  return {
    versions: () => new Map([...names.keys()].flatMap(valuesOf).map(({ id, version }) => [id, version])),
    reader: {
      read: async (id) => {
        const held = valuesOf(id.replace(/\..*/, '')).find((one) => one.id === id)
        return held?.value.clone() ?? (await Promise.reject(notGrantedError()))
      },
    },
    reporter: {
      ...reporter,
      // The node reports by itself which versions it holds.
      held: () => undefined,
      wiped: () => undefined,
      taken: (_, versions) => reportEach((taken = versions), reporter.taken),
      fixed: (_, versions) => {
        for (const [id, version] of versions) {
          const own = find(names.get(id))?.id
          if (own !== undefined) reporter.fixed(own, new Map([[own, version]]))
        }
      },
      notNotified: (_, versions, reason) => reportEach(versions, (own, one) => reporter.notNotified(own, one, reason)),
      refused: (_, id, version, reason) => {
        const own = find(names.get(id))?.secret.id
        if (own !== undefined) reporter.refused(own, own, version, reason)
      },
    },
    follow: async (onChange, until) => {
      using _changes = grants.received.listen(onChange)
      // A missing value is requested again. A restored manager may have the grant, but no record of this reader.
      const keep = (name: string) => async (stop: AbortSignal) => {
        while (!stop.aborted) {
          if (find(name) !== null) await grants.received.wait(stop)
          else {
            await grants.request(name.toLowerCase(), stop).catch(withName(name))
            reportEach(taken, reporter.taken)
          }
        }
      }
      if (names.size > 0) await raceJobs(until, [...names.values()].map(keep))
    },
  }
}
