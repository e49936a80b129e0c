import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '@leastwise/identity'
import { checkReach, reachOf, type SecretVersion, secretByName, secretHasValue } from '@leastwise/secrets'
import type { SecretAnswer, SecretExplained, VersionHolders } from '../contract/answers.ts'
import type { Condition } from '../contract/condition.ts'
import type { OperatorRequest } from '../contract/operator-request.ts'
import type { Receipt } from '../contract/receipt.ts'
import { codeOf } from '../errors.ts'
import { labelsFrom, sourcedSecret } from '../manager/secrets/sources/sourced-secrets.ts'
import { receiptsIn } from '../manager/state/parts/receipt-book.ts'
import type { Store } from '../manager/state/store.ts'
import type { RotationEnd } from '../operator/rotate-secret.ts'
import { checkArgument, knownOptions, noneUndefined } from '../system/options.ts'
import { requestOf } from './request-here.ts'
import { type RotateSecret, rotateHere } from './rotate-here.ts'

/**
 * The calls for secrets. Each takes the name or the id of a secret.
 *
 * Erasure of values:
 *
 * - **A long series.** Each erasure writes the whole state of the cluster. After erasures have taken 2 seconds, they
 *   get a tenth of the time, and one erasure serves many removals. The last values of a series then leave the log after
 *   about 30 seconds, or when the manager is closed; in a very large cluster after some minutes.
 * - **Failures.** A command whose erasure fails ends with `ERASING_DELAYED`. The manager tries again, also after a
 *   crash.
 */
export interface SecretCalls {
  /** Makes a secret. If there is the same one with the same value, nothing changes. So a program can call this at each start. */
  readonly create: (secret: {
    readonly name: string
    readonly value?: string | Uint8Array
    /** In place of `value`: `SOURCE:PATH`, such as `vault:db/prod#password`, of a source that the manager was opened with. The secret follows each change there. */
    readonly from?: string
    readonly labels?: Readonly<Record<string, string>>
    /** Tasks on nodes outside of these zones never get it. */
    readonly zone?: string | readonly string[]
    /** Tasks of other services never get it. */
    readonly service?: string | readonly string[]
    /** Replaces another secret with this name. No task may be using that. Its `zone` and `service` stay unless you give others. */
    readonly replace?: boolean
  }) => Promise<SecretAnswer>
  /**
   * Changes the value while tasks use it. All tasks get the new one, except those that asked for a certain version. `keep` former values stay for `rollback`, 2
   * unless given.
   */
  readonly update: (
    secret: string,
    value: string | Uint8Array,
    options?: { readonly expiresInMs?: number; readonly keep?: number },
  ) => Promise<SecretAnswer>
  /**
   * Gives tasks the former value again, or that of the version `to`, as a new version.
   *
   * @throws SecretsError `SECRET_VERSION_UNKNOWN` if that value was erased, as it is after a rotation.
   */
  readonly rollback: (secret: string, options?: { readonly to?: number }) => Promise<SecretAnswer>
  /** Erases the value of a former version for good. */
  readonly retire: (secret: string, version: number) => Promise<SecretAnswer>
  /**
   * Changes the value in all tasks and at its source, such as a database. First all tasks get the new value beside the old one, as `NAME.next`. Then `change` makes it valid at the
   * source, and all tasks take it up. At last the old value is erased. If this stops, both values stay valid, and another call continues or goes back.
   * The answer always has `rotation`, which says whether tasks have the new value or the former one.
   *
   * @throws ClusterError `ROTATION_STOPPED` if a task does not take up the value, `ROTATION_UNFINISHED` if an earlier rotation has stopped.
   */
  readonly rotate: <Value extends string | Uint8Array = string>(
    secret: string,
    options: RotateSecret<Value>,
  ) => Promise<SecretAnswer & { readonly rotation?: RotationEnd }>
  /** The newest first, without their values. */
  readonly versions: (secret: string) => readonly SecretVersion[]
  readonly list: () => readonly SecretAnswer[]
  /** One secret, and for each version the tasks that get it, have it, and have taken it up. `conditions` is always there, and lists what is stale. */
  readonly inspect: (
    secret: string,
  ) => SecretAnswer & { readonly versions: readonly VersionHolders[]; readonly conditions?: readonly Condition[] }
  /** Which task was granted, got, took up and wiped which version, the oldest first. `leastwise secret receipts --json` gives the same, signed. */
  readonly receipts: () => readonly Receipt[]
  /** Who can read a secret, and why. */
  readonly explain: (secret: string) => SecretExplained
  /** Removes a secret that no task uses, and erases its values. In a long series of removals, one erasure serves many. */
  readonly remove: (secret: string) => Promise<void>
}

const listOf = (names: string | readonly string[] | undefined): readonly string[] | undefined =>
  names === undefined ? undefined : [names].flat()

/** A copy, which can be wiped. */
const bytesOf = (value: string | Uint8Array): Uint8Array =>
  typeof value === 'string' ? new TextEncoder().encode(value) : Uint8Array.from(value)

export function secretCalls({
  store,
  ask,
  read,
  clock,
  closed,
}: {
  readonly store: Store
  readonly ask: (path: string, request: OperatorRequest) => Promise<unknown>
  readonly read: (path: string, body?: object) => unknown
  readonly clock: Clock
  readonly closed: AbortSignal
}): SecretCalls {
  return {
    create: async (secret) => {
      const {
        name,
        value,
        from,
        labels = {},
        zone,
        service,
        replace = false,
      } = knownOptions('secrets.create', secret, {
        from: 'a text?',
        labels: 'texts by names?',
        name: 'a text',
        replace: 'true or false?',
        service: 'a text or a list of texts?',
        value: 'a text or bytes?',
        zone: 'a text or a list of texts?',
      })
      noneUndefined('secrets.create', secret)
      if (from === undefined) checkArgument('secrets.create', 'value', value, 'a text or bytes')
      else if (value !== undefined) throw new TypeError('secrets.create: give value or from, not both')
      const bytes = bytesOf(value ?? '')
      const query = {
        ...{ name, labels: JSON.stringify(labels), replace: String(replace) },
        ...(zone === undefined ? {} : { zone: [zone].flat().join(',') }),
        ...(service === undefined ? {} : { service: [service].flat().join(',') }),
        ...(from === undefined ? {} : { from }),
      }
      /** The secret, if any manager has it as it is asked for. */
      const findSame = async (): Promise<SecretAnswer | null> => {
        closed.throwIfAborted()
        await store.upToDate()
        const there = secretByName(store.state().secrets, name)
        const { lease = null, failure = null } = sourcedSecret(there) ?? {}
        const expected = from === undefined ? labels : labelsFrom(labels, { from, lease, failure, taskId: null })
        const isSame =
          there?.name === name &&
          isDeepStrictEqual(reachOf(there), {
            ...(replace ? reachOf(there) : {}),
            ...checkReach({ zones: listOf(zone), services: listOf(service) }),
          }) &&
          isDeepStrictEqual(there.labels, expected) &&
          (from !== undefined || secretHasValue(store.state().secrets, there.id, bytes))
        return isSame ? (read('secret/inspect', { secret: there.id }) as SecretAnswer) : null
      }
      const sent = bytes.slice()
      try {
        return (await findSame()) ?? ((await ask('secret/create', requestOf({}, sent, query))) as SecretAnswer)
      } catch (error) {
        // Programs that start together create the same secret at the same time.
        const same = codeOf(error) === 'SECRET_EXISTS' ? await findSame() : null
        if (same === null) throw error
        return same
      } finally {
        bytes.fill(0)
        sent.fill(0)
      }
    },
    update: async (secret, value, options = {}) => {
      checkArgument('secrets.update', 'secret', secret, 'a name or id')
      checkArgument('secrets.update', 'value', value, 'a text or bytes')
      const { expiresInMs, keep } = knownOptions('secrets.update', options, {
        expiresInMs: 'a whole number?',
        keep: 'a whole number?',
      })
      const query = {
        secret,
        ...(keep === undefined ? {} : { keep: String(keep) }),
        ...(expiresInMs === undefined ? {} : { expiresInMs: String(expiresInMs) }),
      }
      return (await ask('secret/update', requestOf({}, bytesOf(value), query))) as SecretAnswer
    },
    rollback: async (secret, options = {}) => {
      checkArgument('secrets.rollback', 'secret', secret, 'a name or id')
      const { to } = knownOptions('secrets.rollback', options, { to: 'a whole number?' })
      return (await ask('secret/rollback', requestOf({ secret, to }))) as SecretAnswer
    },
    retire: async (secret, version) => {
      checkArgument('secrets.retire', 'secret', secret, 'a name or id')
      checkArgument('secrets.retire', 'version', version, 'a whole number')
      return (await ask('secret/retire', requestOf({ secret, version }))) as SecretAnswer
    },
    rotate: async (secret, options) => {
      const rotation = await rotateHere(secret, options, { ask, clock, closed })
      return { ...(read('secret/inspect', { secret }) as SecretAnswer), rotation }
    },
    versions: (secret) => {
      checkArgument('secrets.versions', 'secret', secret, 'a name or id')
      return read('secret/versions', { secret }) as readonly SecretVersion[]
    },
    list: () => read('secret/ls') as readonly SecretAnswer[],
    inspect: (secret) => {
      checkArgument('secrets.inspect', 'secret', secret, 'a name or id')
      return read('secret/inspect', { secret, versions: true }) as ReturnType<SecretCalls['inspect']>
    },
    receipts: () => [...receiptsIn(store.state().receipts)],
    explain: (secret) => {
      checkArgument('secrets.explain', 'secret', secret, 'a name or id')
      return read('secret/explain', { secret }) as SecretExplained
    },
    remove: async (secret) => {
      checkArgument('secrets.remove', 'secret', secret, 'a name or id')
      await ask('secret/rm', requestOf({ secret }))
    },
  }
}
