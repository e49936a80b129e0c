import { type Clock, createNotifier, type Notifier } from '@leastwise/base'
import {
  type AnnounceNodeEvent,
  EXPIRY_LABEL,
  NODE_READER_ID_PREFIX,
  OLDER_VERSION_REASON,
  SEALED_LABEL,
  VERSION_LABEL,
} from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import type { AssignedSecret, AssignmentChange, AssignmentSet } from '@leastwise/swarm'
import type { NamedValue } from '../../output/held-values.ts'
import type { SecretReporter } from '../receipts/secret-reports.ts'
import { createSecretUseTracker, type SecretUseTracker } from '../receipts/secret-uptake.ts'
import { stripRotationSuffix } from '../tasks/task-contents.ts'

/** A value in memory, with the facts by which it is checked again for a further process of the node. */
export interface HeldValue {
  readonly value: Secret
  readonly version: number
  /** In epoch milliseconds, by the manager's clock. */
  readonly expiresAt: number | undefined
  /** The file from which the value was decrypted. */
  readonly sealedFile: Uint8Array | undefined
}

/** A secret from a manager. It has `sealedFile` only after this node has decrypted the value. */
export type OpenedSecret = AssignedSecret & Partial<Pick<HeldValue, 'sealedFile'>>

/** A secret that the node's own program reads through `node.secrets`, outside any task. */
export interface GrantedSecret {
  readonly id: string
  /** The secret's name, in lower case. */
  readonly name: string
  /** The name as the manager has sent it. */
  readonly spelling: string
  /** The values by id: the current value, and during a rotation the other valid value. */
  readonly values: Map<string, HeldValue>
  readonly uptake: SecretUseTracker
  /** Notifies at each change. */
  readonly changed: Notifier
}

/** One value of a {@link GrantedSecret}. */
export interface GrantedValue {
  readonly secret: GrantedSecret
  readonly id: string
  readonly value: Secret
}

/**
 * Keeps in memory the secret values that the node's own program reads. They are stored separately from the secret
 * values of tasks.
 */
export interface GrantedSecretStore {
  /**
   * Applies the changes to secrets that the node's own program reads. Returns the assignment set without those changes.
   */
  readonly apply: (set: AssignmentSet) => AssignmentSet
  /** Finds a value by `NAME`, `NAME.next` or `NAME.previous`, in lower case. */
  readonly find: (name: string) => GrantedValue | null
  readonly hasVersion: (id: string, version: number) => boolean
  /** Returns the secrets that are in memory, with the ids that they have at the manager. */
  readonly held: () => readonly Pick<GrantedSecret, 'id' | 'name'>[]
  readonly list: () => Iterable<NamedValue>
  /** Wipes all values, and accepts no more. */
  readonly close: () => void
}

/** Opens the sealed values of a node with a reader key, before they reach the store. */
export interface SealedGrants {
  /** Returns the set with opened values. A value that the store must not take has `SEALED_LABEL`. */
  readonly open: (set: AssignmentSet) => Promise<AssignmentSet>
  /** Returns why the node has refused a value of this name, and whether waiting for a signature is useless. */
  readonly refusalOf: (name: string) => { readonly error: Error; readonly isFinal: boolean } | null
  /** Drops the refused values. */
  readonly forget: () => void
  /** Fetches newly published metadata, and opens the refused values that it covers. */
  readonly refresh: () => Promise<void>
  /** Throws unless the operators have signed the file for this name. */
  readonly verify: (name: string, file: Uint8Array) => unknown
  /**
   * Lets the node use the reader key and the trust source of another process, until the signal aborts.
   *
   * @throws TrustError `READER_KEY_INVALID` if the process is new, and its key is known not to be listed.
   */
  readonly addReaderKey: (
    readerKey: Uint8Array,
    of: { readonly isNew: boolean; readonly trustSource?: string | undefined; readonly signal: AbortSignal },
  ) => Promise<void>
}

export type OpenSealedGrants = (parts: {
  readonly hasVersion: GrantedSecretStore['hasVersion']
  /** Takes the values whose signatures have arrived late. */
  readonly deliver: (changes: readonly AssignmentChange[]) => void
  readonly announce: AnnounceNodeEvent
  readonly clock: Clock
  readonly signal: AbortSignal
}) => SealedGrants

interface GrantedSecretStoreOptions {
  readonly readerId: string
  readonly reporter: Pick<SecretReporter, 'held' | 'refused' | 'taken' | 'wiped'>
  readonly announce: AnnounceNodeEvent
}

export function changedSecretIdOf(change: AssignmentChange): string {
  if (change.item.kind === 'task') return ''
  if (change.action === 'remove') return change.item.id
  return change.item.secret.id
}

/** Finds the spelling of a secret in memory. The other value of a rotation has none. */
export const createSpellingLookup =
  ({ find }: Pick<GrantedSecretStore, 'find'>) =>
  (name: string): string | undefined => {
    const secret = find(name)?.secret
    return secret?.name === name ? secret.spelling : undefined
  }

export const isGrantedSecretChange = (change: AssignmentChange): boolean =>
  changedSecretIdOf(change).startsWith(NODE_READER_ID_PREFIX)

const expiryIn = ({ [EXPIRY_LABEL]: text }: AssignedSecret['labels']): number | undefined =>
  text === undefined ? undefined : Number(text)

const versionsOfSecret = ({ values }: Pick<GrantedSecret, 'values'>, only?: string): ReadonlyMap<string, number> =>
  new Map([...values].flatMap(([id, { version }]) => ((only ?? id) === id ? [[id, version] as const] : [])))

function createGrantedSecret(id: string, name: string, reporter: GrantedSecretStoreOptions['reporter']): GrantedSecret {
  const values: GrantedSecret['values'] = new Map()
  const valueOf = (valueId: string): Secret => {
    const held = values.get(valueId)
    if (held === undefined) throw new SecretsError('SECRET_WIPED', 'the secret has been wiped; read it again')
    return held.value
  }
  const uptake = createSecretUseTracker({
    secrets: {
      has: (valueId) => values.has(valueId),
      valueOf,
      versions: (valueId) => versionsOfSecret({ values }, valueId),
    },
    signal: null,
    taken: (versions) => {
      if (versions.size > 0) reporter.taken(id, versions)
    },
  })
  return { id, name: name.toLowerCase(), spelling: name, values, uptake, changed: createNotifier() }
}

export function createGrantedSecretStore({
  readerId,
  reporter,
  announce,
}: GrantedSecretStoreOptions): GrantedSecretStore {
  const byId = new Map<string, GrantedSecret>()
  const byName = new Map<string, GrantedSecret>()
  let isClosed = false

  const drop = (id: string): void => {
    const values = byId.get(stripRotationSuffix(id))?.values
    values?.get(id)?.value[Symbol.dispose]()
    values?.delete(id)
  }

  const hasVersion = (id: string, version: number): boolean =>
    byId.get(stripRotationSuffix(id))?.values.get(id)?.version === version

  const store = ({ id, name, labels, value: bytes, sealedFile }: OpenedSecret): void => {
    using value = new Secret(bytes)
    const version = Number(labels[VERSION_LABEL])
    if (isClosed || !id.startsWith(`${readerId}.`) || !Number.isSafeInteger(version) || version < 1) return
    if (labels[SEALED_LABEL] !== undefined) {
      const base = stripRotationSuffix(id)
      if (!hasVersion(id, version)) reporter.refused(base, base, version, 'the sealed value is not the signed one')
      return
    }
    const secret = byId.get(stripRotationSuffix(id)) ?? createGrantedSecret(stripRotationSuffix(id), name, reporter)
    // A sealed value was verified for its name. So an id must not lead it to a secret of another name.
    if (secret.name !== name.toLowerCase()) return
    byId.set(secret.id, secret)
    byName.set(secret.name, secret)
    const before = secret.values.get(id)
    if (before !== undefined && before.version > version) {
      announce({
        event: 'secret-refused',
        secretId: id.slice(readerId.length + 1),
        valueVersion: version,
        reason: 'older',
      })
      if (id === secret.id) reporter.refused(id, id, version, OLDER_VERSION_REASON)
      return
    }
    // An unchanged value keeps its `Secret` object, so that watchers do not receive the same value again.
    const kept = before?.value.equals(value) === true ? before.value : null
    if (kept === null) drop(id)
    secret.values.set(id, { value: kept ?? value.clone(), version, expiresAt: expiryIn(labels), sealedFile })
  }

  /**
   * Keeps the value of a secret that was created anew, when a restored manager sends the removed secret of that name. A
   * manager sends only the secrets that the node has asked for, and the node does not ask for a name that it holds.
   */
  const keepLostValue = ({ id, name, labels, value: bytes }: AssignedSecret, missing: readonly string[]): void => {
    const lost = byName.get(name.toLowerCase())
    const held = lost?.values.get(lost.id)
    const version = Number(labels[VERSION_LABEL])
    if (lost === undefined || held === undefined || !missing.includes(lost.id) || !Number.isSafeInteger(version)) return
    if (id !== stripRotationSuffix(id) || byId.has(id) || labels[SEALED_LABEL] !== undefined) return
    if (!id.startsWith(`${readerId}.`) || held.value.expose((own) => Buffer.compare(own, bytes) === 0)) return
    const secret = createGrantedSecret(id, name, reporter)
    // The value counts as the next version. So it is replaced by the next update, and by nothing older.
    secret.values.set(id, { ...held, version: version + 1 })
    lost.values.delete(lost.id)
    byId.set(id, secret)
    byName.set(secret.name, secret)
  }

  const report = (secret: GrantedSecret): void => {
    const { id, name, values, uptake, changed } = secret
    // The versions are sorted, because the manager accepts a report only if its version is higher than all earlier
    // ones.
    const versions = new Map([...versionsOfSecret(secret)].sort(([, a], [, b]) => a - b))
    if (values.size > 0) reporter.held(id, versions)
    reporter.wiped(id, versions)
    uptake.renewed()
    if (values.size === 0) byId.delete(id)
    if (values.size === 0 && byName.get(name) === secret) byName.delete(name)
    changed.notify()
  }

  const allIds = (): readonly string[] => [...byId.values()].flatMap(({ values }) => [...values.keys()])

  const findIn = (name: string, suffix: string): GrantedValue | null => {
    const secret = byName.get(name)
    const held = secret?.values.get(secret.id + suffix)
    return secret === undefined || held === undefined ? null : { secret, id: secret.id + suffix, value: held.value }
  }

  return {
    apply: (set) => {
      const own = set.changes.filter(isGrantedSecretChange)
      const named = new Set(own.map(changedSecretIdOf))
      const missing = set.kind === 'complete' ? allIds().filter((id) => !named.has(id)) : []
      for (const change of own)
        if (change.action === 'update' && change.item.kind === 'secret') keepLostValue(change.item.secret, missing)
      for (const id of missing) drop(id)
      for (const change of own)
        if (change.action === 'remove') drop(change.item.id)
        else if (change.item.kind === 'secret') store(change.item.secret)
      for (const id of new Set([...missing, ...named].map(stripRotationSuffix))) {
        const secret = byId.get(id)
        if (secret !== undefined) report(secret)
      }
      return own.length === 0
        ? set
        : { ...set, changes: set.changes.filter((change) => !isGrantedSecretChange(change)) }
    },
    hasVersion,
    *list() {
      for (const { name, values } of byId.values()) for (const { value } of values.values()) yield { value, name }
    },
    held: () => [...byName.values()].map(({ id, name }) => ({ id: id.slice(readerId.length + 1), name })),
    find: (name) => {
      const base = stripRotationSuffix(name)
      return findIn(name, '') ?? findIn(base, name.slice(base.length))
    },
    close: () => {
      isClosed = true
      for (const id of allIds()) drop(id)
    },
  }
}
