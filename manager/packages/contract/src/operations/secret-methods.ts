import type { SecretVersion } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretAnswer, SecretDetails, SecretExplained } from '../answers/secrets.ts'
import { joinJsonLines, type OperationCaller, type Place, type Reading } from '../calls/caller.ts'
import { MAX_ENV_FILE_BYTES } from '../calls/wire-form.ts'
import { ClusterError } from '../errors.ts'
import type { Grantee } from '../secrets/grantee.ts'
import type { Receipt } from '../secrets/receipt.ts'
import type { RotateSecret, RotationEnd } from '../secrets/rotation-stage.ts'
import { hasSealedMember, toSealedFields } from '../secrets/sealed-value.ts'
import {
  createSecret,
  explainSecret,
  grantSecret,
  type ImportedSecrets,
  importSecrets,
  inspectSecret,
  listReceipts,
  listSecrets,
  type NewSecret,
  readSecretVersions,
  removeSecret,
  retireSecretVersion,
  revokeSecret,
  rollBackSecret,
  type SecretFilter,
  type SecretImport,
  type SecretUpdate,
  signReceipts,
  updateSecret,
} from './secrets.ts'

/**
 * The calls for secrets. Each takes the name or the id of a secret.
 *
 * Erasure of values:
 *
 * - **Many removals in a row.** Each erasure writes the whole state of the cluster. After erasures have taken 2
 *   seconds, the manager spends only a tenth of its time on erasures, and one erasure covers many removals. The last
 *   removed values are then erased from the log after about 30 seconds, or when the manager is closed. In a very large
 *   cluster this takes some minutes.
 * - **Failures.** A command whose erasure fails ends with `ERASING_DELAYED`. The manager tries again, also after a
 *   crash.
 * - **Backups** that are made afterwards never have the value, unless the erasure fails. Earlier backups keep the
 *   value.
 * - **With etcd,** the manager replaces the entries by a snapshot and compacts etcd's history. Where only `root` may
 *   compact, the history keeps the encrypted value until etcd compacts it.
 */
export interface SecretMethods<Where extends Place = 'here'> {
  /**
   * Creates a secret. If an identical secret with the same value exists, nothing changes. So a program can call this
   * method at each start.
   *
   * @example
   * ```ts
   * const secret = await manager.secrets.create({ name: 'smtp', value: 'correct horse', zone: 'mail' })
   * assert.deepEqual(manager.secrets.list({ zone: 'mail' }), [secret])
   * ```
   */
  readonly create: (secret: NewSecret) => Promise<SecretAnswer>
  /**
   * Changes a secret's value, even while tasks use the secret. All tasks get the new value, except tasks that asked for
   * a specific version. A sealed secret takes only `{ sealed }`, with the result of `publisher.seal`.
   *
   * @example
   * ```ts
   * await manager.secrets.create({ name: 'api-key', value: 'one' })
   * const { valueVersion } = await manager.secrets.update('api-key', 'two')
   * assert.equal(valueVersion, 2)
   * ```
   */
  readonly update: (
    secret: string,
    value: string | Uint8Array | { readonly sealed: Uint8Array },
    options?: SecretUpdate,
  ) => Promise<SecretAnswer>
  /**
   * Creates or updates a secret for each variable of an .env file, as `dotenv` parses the file. The import is atomic. A
   * secret that has the value already gets no new version. Bytes must be UTF-8. With etcd, all changed values
   * together have to fit into one log entry of 1 MiB.
   *
   * @param content - The content of the file, not its path.
   * @throws ClusterError `USAGE` for a line that `dotenv` would skip, or would cut at a `#` without a space before it.
   * `INPUT_TOO_LARGE` above 32 MiB.
   * @throws SecretsError `SECRET_NAME_INVALID`, or `SECRET_VALUE_SIZE` for an empty value. The message names the lines.
   * `SECRET_EXISTS` if the import has `zone` or `grant`, and a secret of that name belongs to another zone or node.
   *
   * @example
   * ```ts
   * const { created } = await manager.secrets.import('SMTP_USER=mailer\nSMTP_PASSWORD="correct horse"\n')
   * assert.deepEqual(created, ['SMTP_USER', 'SMTP_PASSWORD'])
   * ```
   */
  readonly import: (content: string | Uint8Array, options?: SecretImport) => Promise<ImportedSecrets>
  /**
   * Lets one node, or every node of a zone, read a secret with `node.secrets`. That includes nodes that join the zone
   * later. A repeated call changes nothing. A granted secret cannot be removed or replaced.
   *
   * @throws SecretsError `SECRET_WRONG_ZONE` outside of the secret's zones, `SECRET_WRONG_SERVICE` if the secret is
   * restricted to services.
   *
   * @example
   * ```ts
   * await manager.secrets.create({ name: 'webhook-key', value: 'one' })
   * const { grants } = await manager.secrets.grant('webhook-key', { zone: 'agents' })
   * assert.deepEqual(grants, [{ zone: 'agents' }])
   * ```
   */
  readonly grant: (secret: string, to: Grantee) => Promise<SecretAnswer>
  /**
   * Revokes one grant. Without `from`, revokes all grants of the secret. Nodes that have no other grant wipe the value
   * when they are connected. A program may have kept a copy, so also update the secret. If the grant does not exist,
   * nothing changes, and the answer has `nothingRevoked`. This happens after a repeated call, or with a mistyped zone.
   *
   * @throws ClusterError `USAGE` for a node that has the secret only through its zone.
   */
  readonly revoke: (secret: string, from?: Grantee) => Promise<SecretAnswer & { readonly nothingRevoked?: true }>
  /**
   * Restores the previous value, or the value of the version `to`. Tasks get that value as a new version.
   *
   * @throws SecretsError `SECRET_VERSION_UNKNOWN` if that value was erased, as it is after a rotation.
   */
  readonly rollback: (secret: string, options?: { readonly to?: number }) => Promise<SecretAnswer>
  /** Permanently erases the value of a former version. */
  readonly retire: (secret: string, version: number) => Promise<SecretAnswer>
  /**
   * Changes the value in all tasks and at its source, such as a database. First all tasks get the new value in addition
   * to the old one, as `NAME.next`. Then `change` makes the new value valid at the source, and all tasks start to use
   * the new value. Finally the old value is erased. If the rotation stops, both values stay valid, and another call
   * continues or undoes the rotation. The answer always has `rotation`, which says whether tasks have the new value or
   * the former one.
   *
   * @throws ClusterError `ROTATION_STOPPED` if a task does not start to use the value, `ROTATION_UNFINISHED` if an
   * earlier rotation has stopped.
   *
   * @example
   * ```ts
   * const accepted = new Set(['first']) // the passwords that the database accepts
   * await manager.secrets.create({ name: 'db-password', value: 'first' })
   * const { rotation } = await manager.secrets.rotate('db-password', { change: async ({ next }) => void accepted.add(next) })
   * assert.deepEqual([rotation?.value, accepted.size], ['new', 2])
   * ```
   */
  readonly rotate: <Value extends string | Uint8Array = string>(
    secret: string,
    options: RotateSecret<Value>,
  ) => Promise<SecretAnswer & { readonly rotation?: RotationEnd }>
  /** Lists the versions, the newest first, without their values. */
  readonly versions: (secret: string) => Reading<Where, readonly SecretVersion[]>
  readonly list: (filter?: SecretFilter) => Reading<Where, readonly SecretAnswer[]>
  /**
   * Describes one secret. For each version, the answer lists the tasks that should have the version, the tasks that
   * have it, and the tasks that use it.
   */
  readonly inspect: (secret: string) => Reading<Where, SecretDetails>
  /**
   * Lists the receipts, the oldest first. A receipt records that a task was granted a version, received it, started to
   * use it, or wiped it.
   */
  readonly receipts: () => Reading<Where, readonly Receipt[]>
  /** Returns the receipts as the content of a signed file. `verifyReceipts` can verify that file. */
  readonly signedReceipts: () => Promise<string>
  /** Lists who can read a secret, and why. */
  readonly explain: (secret: string) => Reading<Where, SecretExplained>
  /** Removes a secret that no task uses and that is not granted, and erases its values. */
  readonly remove: (secret: string) => Promise<void>
}

/** Returns 0 for a value of a wrong type, which the call then refuses. */
const sizeOf = (content: unknown): number =>
  typeof content === 'string' ? Buffer.byteLength(content) : ArrayBuffer.isView(content) ? content.byteLength : 0

export const createSecretMethods = <Where extends Place>({
  call,
  read,
  list,
  follow,
}: OperationCaller<Where>): Omit<SecretMethods<Where>, 'rotate'> => ({
  create: async (secret) => {
    if (!hasSealedMember(secret)) return await call(createSecret, { keepsSame: true, isSealed: false }, secret)
    const { sealed, ...others } = secret
    if ('value' in others || 'from' in others)
      throw new TypeError('secrets.create: give only one of value, from and sealed')
    return await call(createSecret, { keepsSame: true, ...toSealedFields('secrets.create', sealed) }, others)
  },
  update: async (secret, value, options = {}) => {
    const fields = hasSealedMember(value) ? toSealedFields('secrets.update', value.sealed) : { value, isSealed: false }
    return await call(updateSecret, { secret, ...fields }, options)
  },
  import: async (content, options = {}) => {
    if (sizeOf(content) > MAX_ENV_FILE_BYTES)
      throw new ClusterError('INPUT_TOO_LARGE', `an .env file has at most ${MAX_ENV_FILE_BYTES} bytes; split the file`)
    return await call(importSecrets, { content }, options)
  },
  grant: async (secret, to) => await call(grantSecret, { secret }, to),
  revoke: async (secret, from) => await call(revokeSecret, { secret }, from ?? {}),
  rollback: async (secret, options = {}) => await call(rollBackSecret, { secret, isSealed: false }, options),
  retire: async (secret, version) => await call(retireSecretVersion, { secret, version }),
  versions: (secret) => read(readSecretVersions, { secret }),
  list: (filter) => list(listSecrets, filter),
  inspect: (secret) =>
    read(inspectSecret, { secret, versions: true }, (answer) => ({ ...answer, versions: answer.versions ?? [] })),
  receipts: (...filter) => list(listReceipts, ...filter),
  signedReceipts: async () => await joinJsonLines(follow(signReceipts, {})),
  explain: (secret) => read(explainSecret, { secret }),
  remove: async (secret) => {
    await call(removeSecret, { secret })
  },
})
