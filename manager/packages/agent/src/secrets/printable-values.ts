import { renderTemplate } from '@leastwise/contract/secrets/templates/template.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { Placeholder, Template } from '@leastwise/secrets/templates/placeholder.ts'
import { isIdentityFileId } from '../identities/identity-files.ts'
import { formIdOf, type SecretValuePool } from './shared-values.ts'
import { withoutTrailingLineBreaks } from './tasks/task-environment.ts'

/** The current and former values of a task's secrets. They are masked in the task's output. */
export interface MaskedValueStore {
  /**
   * All secret values to mask, including their escaped forms in templates and variables. The array is updated in place.
   */
  readonly all: readonly Secret[]
  /**
   * Adds a secret value, takes ownership of it, and returns a handle for it. Equal values of one secret get the same
   * handle.
   */
  readonly add: (secretId: string, value: Secret) => Secret
  /** Wipes the oldest former values that exceed the limit. The values in `current` are kept. */
  readonly trim: (current: ReadonlySet<Secret>) => void
  /** Releases all of the task's secret values. A value is wiped unless another task uses it. */
  readonly clear: () => void
}

interface MaskedValueStoreOptions {
  readonly shared: SecretValuePool
  /** Returns the names of the task's files that hold this secret. */
  readonly namesOf: (secretId: string) => readonly string[]
  readonly templates: Iterable<Template>
  readonly variables: Iterable<Template>
}

/**
 * The maximum number of former secret values that are still masked in a task's output. The same limit applies
 * separately to former values of the task's identity files.
 */
const MAX_FORMER_VALUES = 64

/** Returns the distinct placeholders of the templates. */
const listPlaceholders = (templates: Iterable<Template>): readonly Placeholder[] => [
  ...new Map(
    [...templates].flat().flatMap((part) => (typeof part === 'string' ? [] : [[JSON.stringify(part), part] as const])),
  ).values(),
]

function renderEscapedForms(
  places: readonly Placeholder[],
  names: readonly string[],
  value: Secret,
): readonly Secret[] {
  return places
    .filter(({ file }) => names.includes(file))
    .flatMap((place) => {
      try {
        return [renderTemplate([place], new Map([[place.file, value]]))]
      } catch {
        // The value is not valid for this placeholder, so the task never sees it in this form.
        return []
      }
    })
}

export function createMaskedValueStore({
  shared,
  namesOf,
  templates,
  variables,
}: MaskedValueStoreOptions): MaskedValueStore {
  const [inTemplates, inVariables] = [listPlaceholders(templates), listPlaceholders(variables)]
  const all: Secret[] = []
  /**
   * The escaped forms of each value, with the most recently added value last. Each list begins with the value itself.
   */
  const entries = new Map<Secret, readonly Secret[]>()
  /**
   * The values of identity files. They are counted separately because they change every few minutes, and would
   * otherwise replace the former secret values in the limited list.
   */
  const ofIdentity = new WeakSet<Secret>()
  const forget = (values: readonly Secret[]): void => {
    for (const value of values) {
      for (const form of entries.get(value) ?? []) shared.release(form)
      entries.delete(value)
    }
    all.splice(0, all.length, ...[...entries.values()].flat())
  }
  const formsOf = (secretId: string, value: Secret): readonly Secret[] => {
    const names = namesOf(secretId)
    using short = withoutTrailingLineBreaks(value)
    const forms = [value]
    for (const form of [
      ...renderEscapedForms(inTemplates, names, value),
      ...renderEscapedForms(inVariables, names, short),
    ]) {
      if (form.sizeBytes === 0 || forms.some((one) => one.equals(form))) form[Symbol.dispose]()
      else forms.push(shared.share(formIdOf(secretId), form))
    }
    return forms
  }
  return {
    all,
    add: (secretId, given) => {
      const value = shared.share(secretId, given)
      if (isIdentityFileId(secretId)) ofIdentity.add(value)
      const known = entries.get(value)
      if (known !== undefined) shared.release(value)
      const forms = known ?? formsOf(secretId, value)
      entries.delete(value)
      entries.set(value, forms)
      if (known === undefined) all.push(...forms)
      return value
    },
    trim: (current) => {
      const former = [...entries.keys()].filter((value) => !current.has(value))
      const oldest = (isIdentity: boolean) =>
        former.filter((value) => ofIdentity.has(value) === isIdentity).slice(0, -MAX_FORMER_VALUES)
      forget([...oldest(false), ...oldest(true)])
    },
    clear: () => {
      forget([...entries.keys()])
    },
  }
}
