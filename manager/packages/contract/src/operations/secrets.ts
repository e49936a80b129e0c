import type { SecretVersion } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { RemovalAnswer } from '../answers/common.ts'
import type { SecretAnswer, SecretDetails, SecretExplained } from '../answers/secrets.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type NoFields,
  type OperationField,
  type ReadOperation,
  type StreamOperation,
} from '../calls/operation.ts'
import type { Grantee } from '../secrets/grantee.ts'
import type { Receipt, ReceiptsFileHeader, ReceiptsFileSignature } from '../secrets/receipt.ts'
import { SEALED_CHANGE_FIELD, type SealedChange } from '../secrets/sealed-value.ts'
import { checkArgument } from '../system/options/options.ts'

/** A new secret. */
export interface NewSecret {
  readonly name: string
  readonly value?: string | Uint8Array
  /**
   * An alternative to `value`: a reference `SOURCE:PATH`, such as `vault:db/prod#password`. `SOURCE` names a secret
   * source in the manager's options. The secret is updated whenever the value at the source changes.
   */
  readonly from?: string
  /** An alternative to `value`: the result of `publisher.seal`, which managers cannot read. */
  readonly sealed?: Uint8Array
  readonly labels?: Readonly<Record<string, string>>
  /** Tasks on nodes outside these zones never get the secret. */
  readonly zone?: string | readonly string[]
  /** Restricts the secret to these services. Tasks of other services never get the secret. */
  readonly service?: string | readonly string[]
  /**
   * Replaces an existing secret with this name. No task may be using that secret. Its `zone` and `service` are kept
   * unless you give new ones.
   */
  readonly replace?: boolean
}

/** Options for updating a secret's value. */
export interface SecretUpdate {
  /** How long the new value stays valid. After this time, no new task gets the value. */
  readonly expiresInMs?: number
  /**
   * How many former values are kept for `rollback`. The setting applies to this update and to later updates. If the
   * option was never set, two values are kept.
   */
  readonly keep?: number
}

/**
 * Selects secrets. A secret must match every given property. If a property is a list, the secret must match one of its
 * values.
 */
export interface SecretFilter {
  /** The beginning of the id. */
  readonly id?: string | readonly string[]
  /** A label that the secret must have, as `KEY` or `KEY=VALUE`. */
  readonly label?: string | readonly string[]
  /** A part of the name. */
  readonly name?: string | readonly string[]
  readonly service?: string | readonly string[]
  readonly zone?: string | readonly string[]
}

/**
 * Options of `secrets.import`. `zone` and `service` restrict the imported secrets. If an imported secret exists already,
 * it must already have the given restrictions.
 */
export interface SecretImport extends Pick<NewSecret, 'service' | 'zone'> {
  /** Is put before each name, such as `billing.`. So two services can each have their own `DATABASE_URL`. */
  readonly prefix?: string
  /** Grants each imported secret to this zone or node, in the same atomic step. */
  readonly grant?: Grantee
  /** Skips variables with an empty value instead of refusing the file. An existing secret of that name is kept. */
  readonly skipEmpty?: boolean
}

/** The names of the imported secrets, in the order of the file. */
export interface ImportedSecrets {
  readonly created: readonly string[]
  readonly updated: readonly string[]
  readonly unchanged: readonly string[]
  /**
   * The variables with an empty value, without the prefix. Present only with `skipEmpty`. A name in mixed case appears
   * as `line N`, because it may be the end of a Base64 value.
   */
  readonly skipped?: readonly string[]
  /** The warnings of the publisher, if the command `secret import` has sealed the values. Absent if there are none. */
  readonly warnings?: readonly string[]
}

interface SecretNameInput {
  readonly secret: string
}

const secretNameField = { kind: 'name', argument: 'NAME|ID' } as const satisfies OperationField

const RESTRICTION_FIELDS = {
  zone: {
    kind: 'names',
    optional: true,
    flag: '--zone ZONE',
    help: 'only tasks in this zone can have it; may be repeated',
  },
  service: {
    kind: 'names',
    optional: true,
    flag: '--service SERVICE',
    help: 'only tasks of this service can have it; may be repeated',
  },
} as const

export const createSecret: CallOperation<
  Omit<NewSecret, 'sealed'> &
    SealedChange & {
      /** Succeeds without a change if the secret exists exactly as requested. */
      readonly keepsSame?: boolean
    },
  SecretAnswer & {
    readonly keptLimits?: true
  }
> = {
  path: 'secret/create',
  form: 'call',
  needs: 'zone',
  method: 'secrets.create',
  refusesUndefined: true,
  fields: {
    name: { kind: 'string', argument: 'NAME' },
    labels: { kind: 'labels', optional: true, flag: '--label KEY=VALUE', help: 'a label; may be repeated' },
    ...RESTRICTION_FIELDS,
    replace: {
      kind: 'boolean',
      optional: true,
      flag: '--replace',
      help: 'replace a secret with the same name that no task uses; its restrictions stay',
    },
    from: {
      kind: 'string',
      optional: true,
      flag: '--from SOURCE:PATH',
      help: 'follow the value in a --secret-source of the manager',
    },
    value: { kind: 'bytes', optional: true },
    keepsSame: { kind: 'boolean', optional: true, isSetByMethod: true },
    ...SEALED_CHANGE_FIELD,
  },
  validate: ({ value, from }) => {
    if (from === undefined) checkArgument('secrets.create', 'value', value, 'a string or bytes')
    else if (value !== undefined) throw new TypeError('secrets.create: give value or from, not both')
  },
}

export const updateSecret: CallOperation<
  SecretNameInput & SecretUpdate & SealedChange & { readonly value: string | Uint8Array },
  SecretAnswer
> = {
  path: 'secret/update',
  form: 'call',
  needs: 'zone',
  method: 'secrets.update',
  fields: {
    secret: secretNameField,
    value: { kind: 'bytes' },
    ...SEALED_CHANGE_FIELD,
    keep: {
      kind: 'integer',
      optional: true,
      flag: '--keep N',
      help: 'how many former values stay for secret rollback from now on; 2 unless it was ever given',
    },
    expiresInMs: {
      kind: 'duration',
      optional: true,
      flag: '--expires-in 30d',
      help: 'after this time no new task gets the value',
    },
  },
}

export const importSecrets: CallOperation<SecretImport & { readonly content: string | Uint8Array }, ImportedSecrets> = {
  path: 'secret/import',
  form: 'call',
  needs: 'zone',
  method: 'secrets.import',
  refusesUndefined: true,
  fields: {
    content: { kind: 'bytes' },
    ...RESTRICTION_FIELDS,
    prefix: { kind: 'string', optional: true, flag: '--prefix TEXT', help: 'is put before each name' },
    grant: {
      kind: 'grantee',
      optional: true,
      flags: [
        ['--grant-zone ZONE', 'let all nodes of this zone read the secrets'],
        ['--grant-node ID', 'let one node read the secrets'],
      ],
    },
    skipEmpty: { kind: 'boolean', optional: true, flag: '--skip-empty', help: 'skip variables with an empty value' },
  },
}

export const grantSecret: CallOperation<
  SecretNameInput & { readonly zone?: string; readonly nodeId?: string },
  SecretAnswer
> = {
  path: 'secret/grant',
  form: 'call',
  needs: 'zone',
  method: 'secrets.grant',
  refusesUndefined: true,
  fields: {
    secret: secretNameField,
    zone: { kind: 'string', optional: true, flag: '--zone ZONE', help: 'all nodes of this zone, also later ones' },
    nodeId: { kind: 'id', optional: true, flag: '--node ID', help: 'one node' },
  },
}

export const revokeSecret: CallOperation<
  SecretNameInput & { readonly zone?: string; readonly nodeId?: string },
  SecretAnswer & { readonly nothingRevoked?: true }
> = { ...grantSecret, path: 'secret/revoke', method: 'secrets.revoke' }

export const rollBackSecret: CallOperation<SecretNameInput & SealedChange & { readonly to?: number }, SecretAnswer> = {
  path: 'secret/rollback',
  form: 'call',
  needs: 'zone',
  method: 'secrets.rollback',
  fields: {
    secret: secretNameField,
    to: { kind: 'integer', optional: true, flag: '--to VERSION', help: 'the version; the former one unless given' },
    ...SEALED_CHANGE_FIELD,
  },
}

export const retireSecretVersion: CallOperation<
  SecretNameInput & SealedChange & { readonly version: number },
  SecretAnswer
> = {
  path: 'secret/retire',
  form: 'call',
  needs: 'zone',
  method: 'secrets.retire',
  fields: { secret: secretNameField, version: { kind: 'integer', argument: 'VERSION' }, ...SEALED_CHANGE_FIELD },
}

export const readSecretVersions: ReadOperation<SecretNameInput, readonly SecretVersion[]> = {
  path: 'secret/versions',
  form: 'read',
  needs: 'read',
  method: 'secrets.versions',
  fields: { secret: secretNameField },
}

export const listSecrets: ListOperation<SecretFilter, SecretAnswer> = defineListOperation({
  path: 'secret/ls',
  needs: 'read',
  method: 'secrets.list',
  filters: ['id', 'label', 'name', 'service', 'zone'],
})

/**
 * The operation that describes one secret. The answer includes the secret's versions only if the request sets
 * `versions`.
 */
export const inspectSecret: ReadOperation<
  SecretNameInput & { readonly versions?: boolean },
  SecretAnswer & Partial<SecretDetails>
> = {
  path: 'secret/inspect',
  form: 'read',
  needs: 'read',
  method: 'secrets.inspect',
  fields: { secret: secretNameField, versions: { kind: 'boolean', optional: true, isSetByMethod: true } },
}

export const explainSecret: ReadOperation<SecretNameInput, SecretExplained> = {
  path: 'secret/explain',
  form: 'read',
  needs: 'read',
  method: 'secrets.explain',
  fields: { secret: secretNameField },
}

export const removeSecret: CallOperation<SecretNameInput, RemovalAnswer> = {
  path: 'secret/rm',
  form: 'call',
  needs: 'zone',
  method: 'secrets.remove',
  fields: { secret: secretNameField },
}

export const listReceipts: ListOperation<NoFields, Receipt> = defineListOperation({
  path: 'receipt/ls',
  needs: 'read',
  method: 'secrets.receipts',
  filters: [],
})

export const signReceipts: StreamOperation<NoFields, Receipt | ReceiptsFileHeader | ReceiptsFileSignature> = {
  path: 'secret/receipts',
  form: 'stream',
  needs: 'read',
  method: 'secrets.signedReceipts',
  fields: {},
}
