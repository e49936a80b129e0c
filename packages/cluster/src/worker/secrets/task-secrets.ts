import { isDeepStrictEqual } from 'node:util'
import {
  type DeliveryPlan,
  type Secret,
  type SecretFile,
  type SecretReader,
  SecretsError,
  type Template,
} from '@leastwise/secrets'
import type { DeliveryMount } from './delivery-place.ts'
import { createPrintableValues } from './printable-values.ts'
import { sharedValuesOf } from './shared-values.ts'
import { type HeldValue, type HeldValues, secretOf, taskContents, type Unfit } from './task-contents.ts'

/** Versions by the ids of secrets. */
export type Versions = ReadonlyMap<string, number>

/** Wipes the files that an exchange has replaced. */
export type WipeFormer = Awaited<ReturnType<DeliveryMount['exchange']>>

/** The secrets of one task, for its files, its handler and whoever reads what it prints. */
export interface TaskSecrets {
  /** Every value that the task may still print, in each form that its templates and variables make. No other text. */
  readonly printable: readonly Secret[]
  /** The versions in one file, which may be that of a template, or in all. */
  readonly versions: (name?: string) => Versions
  /** The versions that the last renewal could not give to the task. */
  readonly unfit: () => readonly Unfit[]
  /** Whether there is a file of this name. */
  readonly has: (name: string) => boolean
  /**
   * The newest value, by the name of its file.
   *
   * @throws SecretsError `SECRET_NOT_GRANTED`, with the names that there are, for another name.
   */
  readonly valueOf: (name: string) => Secret
  /** Puts the files there, also again after somebody has deleted them. */
  readonly place: () => Promise<string>
  /**
   * Takes the newest values, in one step. A secret keeps its former value if the new one is unfit or missing.
   *
   * @returns what wipes the former ones, and null when neither a value nor its version has changed.
   * @throws what the mount throws. The task keeps all its values then.
   */
  readonly renew: () => Promise<WipeFormer | null>
  /** Wipes every value that no other task has. */
  readonly end: () => void
}

interface TaskSecretsOptions {
  readonly mount: DeliveryMount
  /** Has a file for each secret and for each template. */
  readonly plan: DeliveryPlan
  readonly templates: ReadonlyMap<string, Template>
  readonly variables: ReadonlyMap<string, Template>
  readonly reader: SecretReader
  /** Of the values that the reader gives now. */
  readonly versions: () => Versions
  readonly signal: AbortSignal
}

/** What a task has at one time. */
interface Delivered {
  readonly values: HeldValues
  readonly rendered: ReadonlyMap<string, Secret>
  readonly files: ReadonlyMap<string, SecretFile>
}

const NOTHING: Delivered = { values: new Map(), rendered: new Map(), files: new Map() }

const nothing = async (): Promise<void> => {
  await Promise.resolve()
}

const versionsOf = (values: HeldValues): Versions => new Map([...values].map(([id, { version }]) => [id, version]))

/** @throws what the reader throws for a value that is not there, and what a template does: nothing can be started then. */
export async function openTaskSecrets(options: TaskSecretsOptions): Promise<TaskSecrets> {
  const { mount, plan, templates, variables, reader, signal } = options
  const shared = sharedValuesOf(mount)
  const contents = taskContents(plan, templates)
  const printable = createPrintableValues({
    ...{ shared, namesOf: contents.namesOf },
    ...{ templates: templates.values(), variables: variables.values() },
  })
  let now = NOTHING
  let unfit: readonly Unfit[] = []
  let isOver = false
  let isPlaced = false

  const giveBack = ({ rendered }: Delivered): void => {
    for (const value of rendered.values()) shared.giveBack(value)
  }
  const end = (): void => {
    if (!isOver) giveBack(now)
    isOver = true
    printable.clear()
  }
  /** Another task may still have the value. */
  const checkOpen = (): void => {
    if (isOver) throw new SecretsError('SECRET_WIPED', 'the task is over; its secrets are wiped')
  }
  /** The values of one moment. */
  const read = async (): Promise<HeldValues> => {
    const versions = options.versions()
    const ids = [...new Set([...contents.ids, ...versions.keys()])]
    const results = await Promise.allSettled(ids.map(async (id) => await reader.read(id, { signal })))
    const values = new Map<string, HeldValue>()
    for (const [at, id] of ids.entries()) {
      const result = results[at]
      if (result?.status === 'fulfilled')
        values.set(id, { value: printable.add(secretOf(id), result.value), version: versions.get(id) ?? 1 })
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
  /** Gives the task the newest values that fit. */
  const take = async (): Promise<WipeFormer | null> => {
    const fitting = contents.fit(await read(), now.values)
    const { values } = fitting
    unfit = fitting.unfit
    const rendered = new Map([...contents.render(values)].map(([name, one]) => [name, shared.share(`/${name}`, one)]))
    const next = { values, rendered, files: contents.files(values, rendered) }
    const isSame =
      next.files.size === now.files.size &&
      [...next.files].every(([name, { value }]) => now.files.get(name)?.value === value)
    // A later version may have the value of an earlier one.
    const isKnown = isSame && isDeepStrictEqual(versionsOf(values), versionsOf(now.values))
    let spare = next as Delivered
    try {
      const wipeFormer =
        isSame || !isPlaced ? nothing : await mount.exchange(plan.taskId, [...next.files.values()], { signal })
      checkOpen()
      ;[spare, now] = [now, next]
      return isKnown ? null : wipeFormer
    } catch (error) {
      const missed = [...values].filter(([id, { version }]) => version > (now.values.get(id)?.version ?? 0))
      unfit = [
        ...unfit,
        ...missed.flatMap(([id, { version }]) =>
          id.endsWith('.previous') ? [] : [{ secretId: secretOf(id), version, error }],
        ),
      ]
      throw error
    } finally {
      giveBack(spare)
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
      return versionsOf(ids === null ? now.values : new Map([...now.values].filter(([id]) => ids.includes(id))))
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
        // The mount only reads the values.
        const files = [...now.files.values()]
        const path = await mount.place(plan.taskId, plan.directory, files, { signal, exchangeable: true })
        isPlaced = true
        return path
      }),
    renew: async () => await inOrder(take),
    end,
  }
}
