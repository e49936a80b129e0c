import {
  type DeliveryPlan,
  filesOf,
  MAX_TARGET_BYTES,
  renderTemplate,
  type Secret,
  type SecretFile,
  SecretsError,
  type Template,
} from '@leastwise/secrets'

/** One version of a secret. */
export interface HeldValue {
  readonly value: Secret
  readonly version: number
}

/** By the ids of secrets. The other value of a rotation has `.next` or `.previous` behind the id. */
export type HeldValues = ReadonlyMap<string, HeldValue>

/** A version that a task does not get, and why. */
export interface Unfit {
  readonly secretId: string
  readonly version: number
  readonly error: unknown
}

/** What the files of one task hold, for any values of its secrets. */
export interface TaskContents {
  /** The secrets of the task. */
  readonly ids: readonly string[]
  /** The ids of the values that are in a file. */
  readonly idsIn: (name: string) => readonly string[]
  /** The names of the files that hold a secret as it is. */
  readonly namesOf: (secretId: string) => readonly string[]
  /**
   * The contents of the templates, by their names. They are the caller's.
   *
   * @throws SecretsError `TEMPLATE_VALUE_UNFIT` with the name of the template.
   */
  readonly render: (values: HeldValues) => ReadonlyMap<string, Secret>
  /** The wanted values, but the former one of each secret whose new value a template refuses. */
  readonly fit: (wanted: HeldValues, former: HeldValues) => { readonly values: HeldValues; readonly unfit: Unfit[] }
  readonly files: (values: HeldValues, rendered: ReadonlyMap<string, Secret>) => ReadonlyMap<string, SecretFile>
}

/** During a rotation the task finds the other valid value of a secret as a file with this behind its name. */
const OTHERS = ['next', 'previous']

/** The other value of a rotation is a version of the same secret. */
export const secretOf = (id: string): string => id.replace(/\.(?:next|previous)$/, '')

/** @param plan - Has a file for each secret and for each template. */
export function taskContents(plan: DeliveryPlan, templates: ReadonlyMap<string, Template>): TaskContents {
  const names = new Set(plan.files.map(({ name }) => name))
  const own = plan.files.filter(({ name }) => !templates.has(name))
  // A file that the task has asked for keeps its name.
  const others = own
    .flatMap((file) =>
      OTHERS.map((other) => ({ ...file, name: `${file.name}.${other}`, secretId: `${file.secretId}.${other}` })),
    )
    .filter(({ name }) => !names.has(name) && Buffer.byteLength(name) <= MAX_TARGET_BYTES)
  const idOf = new Map([...own, ...others].map(({ name, secretId }) => [name, secretId]))
  const ids = [...new Set(own.map(({ secretId }) => secretId))]
  const idsIn = (name: string): readonly string[] => {
    const template = templates.get(name)
    return (template === undefined ? [name] : filesOf(template)).flatMap((file) => idOf.get(file) ?? [])
  }
  const renderOne = (name: string, template: Template, values: HeldValues): Secret => {
    const byName = filesOf(template).flatMap((file) => {
      const held = values.get(idOf.get(file) ?? '')
      return held === undefined ? [] : [[file, held.value] as const]
    })
    try {
      return renderTemplate(template, new Map(byName))
    } catch (error) {
      throw error instanceof SecretsError ? new SecretsError(error.code, `${name}: ${error.message}`) : error
    }
  }
  /** Why a template with one of these secrets cannot be made; null if all can. */
  const faultOf = (secretIds: readonly string[], values: HeldValues): unknown => {
    try {
      for (const [name, template] of templates)
        if (idsIn(name).some((id) => secretIds.includes(id))) renderOne(name, template, values)[Symbol.dispose]()
      return null
    } catch (error) {
      return error
    }
  }
  return {
    ids,
    idsIn,
    namesOf: (secretId) => own.flatMap((file) => (file.secretId === secretId ? [file.name] : [])),
    render: (values) => {
      const rendered = new Map<string, Secret>()
      try {
        for (const [name, template] of templates) rendered.set(name, renderOne(name, template, values))
        return rendered
      } catch (error) {
        for (const value of rendered.values()) value[Symbol.dispose]()
        throw error
      }
    },
    fit: (wanted, former) => {
      const values = new Map(wanted)
      const unfit: Unfit[] = []
      const accepts = (secretId: string, held: HeldValue): boolean => {
        const error = faultOf([secretId], new Map(values).set(secretId, held))
        if (error !== null) unfit.push({ secretId, version: held.version, error })
        return error === null
      }
      const changed = [...former].filter(([id, { value }]) => ids.includes(id) && wanted.get(id)?.value !== value)
      const changedIds = changed.map(([id]) => id)
      if (faultOf(changedIds, values) !== null) {
        for (const [id, held] of changed) values.set(id, held)
        for (const [id, held] of wanted) if (changedIds.includes(id) && accepts(id, held)) values.set(id, held)
      }
      // A rotation then stops at its offer, before the value is changed at its source.
      for (const id of ids) {
        const offered = values.get(`${id}.next`)
        if (offered !== undefined && !accepts(id, offered)) values.delete(`${id}.next`)
      }
      return { values, unfit }
    },
    files: (values, rendered) =>
      new Map(
        [...plan.files, ...others].flatMap(({ secretId, ...file }) => {
          const value = rendered.get(file.name) ?? values.get(secretId)?.value
          return value === undefined ? [] : [[file.name, { ...file, value }] as const]
        }),
      ),
  }
}
