import { isDeepStrictEqual } from 'node:util'
import type { DeliveryPlan } from '@leastwise/secrets/delivery/delivery-plan.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { SecretFile, SecretReader } from '@leastwise/secrets/ports.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'
import { createMaskedValueStore } from '../printable-values.ts'
import { type SecretValuePool, secretValuePoolOf } from '../shared-values.ts'
import type { DeliveryMount } from './delivery-place.ts'
import {
  createTaskFileRenderer,
  type RefusedVersion,
  stripRotationSuffix,
  type VersionedSecretValue,
  type VersionedValuesBySecretId,
} from './task-contents.ts'

/** Version numbers by secret id. */
export type VersionsBySecretId = ReadonlyMap<string, number>

/** Wipes the files that an update has replaced. */
export type WipeReplacedFiles = Awaited<ReturnType<DeliveryMount['exchange']>>

/** The secrets of one task. They are used to write the task's files, to serve its handler, and to mask its output. */
export interface TaskSecrets {
  /**
   * Every secret value that may still appear in the task's output, including the escaped forms in templates and
   * variables. The literal text of templates is not included.
   */
  readonly printable: readonly Secret[]
  /**
   * Returns the secret versions in one file, which may be a template's file. Without a name, returns the versions in
   * all files.
   */
  readonly versions: (name?: string) => VersionsBySecretId
  /** The versions that the last update could not deliver to the task. */
  readonly unfit: () => readonly RefusedVersion[]
  /** Whether the task has a secret file with this name. */
  readonly has: (name: string) => boolean
  /**
   * Returns the newest value, by its file name.
   *
   * @throws SecretsError `SECRET_NOT_GRANTED` for an unknown name. The message lists the known names.
   */
  readonly valueOf: (name: string) => Secret
  /** Writes the secret files. Call this function again to restore deleted files. */
  readonly place: () => Promise<string>
  /**
   * Switches to the newest values atomically. A secret keeps its former value if the new one is refused or missing.
   *
   * @returns a function that wipes the former values, or null if no value and no version has changed.
   * @throws the mount's errors. The task keeps all its values in that case.
   */
  readonly renew: () => Promise<WipeReplacedFiles | null>
  /** Releases all of the task's secret values. A value is wiped unless another task uses it. */
  readonly end: () => void
}

interface TaskSecretsOptions {
  readonly mount: DeliveryMount
  /** The values of all tasks of the worker. Default: those of the tasks on `mount`. */
  readonly shared?: SecretValuePool
  /** The delivery plan, with a file for each secret and for each template. */
  readonly plan: DeliveryPlan
  readonly templates: ReadonlyMap<string, Template>
  readonly variables: ReadonlyMap<string, Template>
  readonly reader: SecretReader
  /** Returns the current version number of each value that `reader` provides. */
  readonly versions: () => VersionsBySecretId
  /** Called before new secret values are delivered to the running task. Rejects if the task must not get them. */
  readonly checkRenewal?: (() => Promise<void>) | undefined
  readonly signal: AbortSignal
}

/** The values and files that a task has at one time. */
interface DeliveredSecrets {
  readonly values: VersionedValuesBySecretId
  readonly rendered: ReadonlyMap<string, Secret>
  readonly files: ReadonlyMap<string, SecretFile>
}

const NOTHING_DELIVERED: DeliveredSecrets = { values: new Map(), rendered: new Map(), files: new Map() }

const doNothing = async (): Promise<void> => {
  await Promise.resolve()
}

const toVersionMap = (values: VersionedValuesBySecretId): VersionsBySecretId =>
  new Map([...values].map(([id, { version }]) => [id, version]))

/**
 * Runs `checkRenewal` if there are new values. If the check fails, returns the values that the task keeps and the
 * versions that are withheld. Otherwise returns null.
 */
async function withholdNewValuesIfCheckFails(
  wanted: VersionedValuesBySecretId,
  former: VersionedValuesBySecretId,
  checkRenewal: TaskSecretsOptions['checkRenewal'],
): Promise<{ readonly values: VersionedValuesBySecretId; readonly unfit: readonly RefusedVersion[] } | null> {
  // The values are compared too, because a manager can send a different value with the same version number.
  const fresh = [...wanted].filter(
    ([id, { value, version }]) => former.get(id)?.value !== value || former.get(id)?.version !== version,
  )
  try {
    if (fresh.length > 0) await checkRenewal?.()
    return null
  } catch (error) {
    const missed = fresh.filter(([id]) => !id.endsWith('.previous'))
    return {
      values: new Map([...former].filter(([id]) => wanted.has(id))),
      unfit: missed.map(([id, { version }]) => ({ secretId: stripRotationSuffix(id), version, error })),
    }
  }
}

/**
 * Reads the secret values of a task, and renders its templates.
 *
 * @throws the reader's error for a missing value, or a template's error. The task cannot start in that case.
 */
export async function openTaskSecrets(options: TaskSecretsOptions): Promise<TaskSecrets> {
  const { mount, plan, templates, variables, reader, signal } = options
  const shared = options.shared ?? secretValuePoolOf(mount)
  const contents = createTaskFileRenderer(plan, templates)
  const printable = createMaskedValueStore({
    shared,
    namesOf: contents.namesOf,
    templates: templates.values(),
    variables: variables.values(),
  })
  let now = NOTHING_DELIVERED
  let unfit: readonly RefusedVersion[] = []
  let isOver = false
  let isPlaced = false

  const release = ({ rendered }: DeliveredSecrets): void => {
    for (const value of rendered.values()) shared.release(value)
  }
  const end = (): void => {
    if (!isOver) release(now)
    isOver = true
    printable.clear()
  }
  /**
   * Throws after the task has ended. Without this check, a value that is shared with another task would stay readable.
   */
  const checkOpen = (): void => {
    if (isOver) throw new SecretsError('SECRET_WIPED', 'the task is over; its secrets are wiped')
  }
  /** Reads a consistent set of values. The read is repeated if a version has changed meanwhile. */
  const read = async (): Promise<VersionedValuesBySecretId> => {
    const versions = options.versions()
    const ids = [...new Set([...contents.ids, ...versions.keys()])]
    const results = await Promise.allSettled(ids.map(async (id) => await reader.read(id, { signal })))
    const values = new Map<string, VersionedSecretValue>()
    for (const [at, id] of ids.entries()) {
      const result = results[at]
      if (result?.status === 'fulfilled')
        values.set(id, { value: printable.add(stripRotationSuffix(id), result.value), version: versions.get(id) ?? 1 })
    }
    if (isOver) end()
    checkOpen()
    signal.throwIfAborted()
    if (!isDeepStrictEqual(versions, options.versions())) return await read()
    for (const [at, id] of contents.ids.entries()) {
      const [result, former] = [results[at], now.values.get(id)]
      if (result?.status !== 'rejected') continue
      if (former === undefined) throw result.reason
      values.set(id, former)
    }
    return values
  }
  /** Delivers the newest values that the templates accept. */
  const take = async (): Promise<WipeReplacedFiles | null> => {
    const wanted = await read()
    // The values are read before `checkRenewal` runs. So a value that arrives during the check is left for the next
    // update.
    const kept =
      now === NOTHING_DELIVERED ? null : await withholdNewValuesIfCheckFails(wanted, now.values, options.checkRenewal)
    checkOpen()
    const fitting = kept ?? contents.fit(wanted, now.values)
    const { values } = fitting
    unfit = fitting.unfit
    const rendered = new Map([...contents.render(values)].map(([name, one]) => [name, shared.share(`/${name}`, one)]))
    const next = { values, rendered, files: contents.files(values, rendered) }
    const isSame =
      next.files.size === now.files.size &&
      [...next.files].every(([name, { value }]) => now.files.get(name)?.value === value)
    // The version numbers are compared too, because a later version may have the same value as an earlier one.
    const isKnown = isSame && isDeepStrictEqual(toVersionMap(values), toVersionMap(now.values))
    let spare = next as DeliveredSecrets
    try {
      const wipeFormer =
        isSame || !isPlaced ? doNothing : await mount.exchange(plan.taskId, [...next.files.values()], { signal })
      checkOpen()
      ;[spare, now] = [now, next]
      return isKnown ? null : wipeFormer
    } catch (error) {
      const missed = [...values].filter(([id, { version }]) => version > (now.values.get(id)?.version ?? 0))
      unfit = [
        ...unfit,
        ...missed.flatMap(([id, { version }]) =>
          id.endsWith('.previous') ? [] : [{ secretId: stripRotationSuffix(id), version, error }],
        ),
      ]
      throw error
    } finally {
      release(spare)
      printable.trim(new Set([...now.values.values()].map(({ value }) => value)))
    }
  }

  let last: Promise<unknown> = Promise.resolve()
  const inOrder = async <Result>(act: () => Promise<Result>): Promise<Result> => {
    const acting = last.then(act)
    last = acting.catch(() => undefined)
    return await acting
  }
  await take().catch((error: unknown) => {
    end()
    throw error
  })
  return {
    printable: printable.all,
    versions: (name) => {
      const ids = name === undefined ? null : contents.idsIn(name)
      return toVersionMap(ids === null ? now.values : new Map([...now.values].filter(([id]) => ids.includes(id))))
    },
    unfit: () => unfit,
    has: (name) => now.files.has(name),
    valueOf: (name) => {
      checkOpen()
      const file = now.files.get(name)
      if (file !== undefined) return file.value
      const names = [...now.files.keys()].sort().join(', ')
      throw new SecretsError('SECRET_NOT_GRANTED', `the task has no secret of this name; it has ${names || 'none'}`)
    },
    place: async () =>
      await inOrder(async () => {
        checkOpen()
        // The mount only reads the values, and does not take ownership of them.
        const files = [...now.files.values()]
        const path = await mount.place(plan.taskId, plan.directory, files, { signal, exchangeable: true })
        isPlaced = true
        return path
      }),
    renew: async () => await inOrder(take),
    end,
  }
}
