import { warnOnce } from '@leastwise/contract'
import { filesOf, renderTemplate } from '@leastwise/contract/secrets/templates/template.ts'
import type { DeliveryPlan } from '@leastwise/secrets/delivery/delivery-plan.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { SecretFile } from '@leastwise/secrets/ports.ts'
import { MAX_TARGET_BYTES } from '@leastwise/secrets/reference.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'

/** One version of a secret. */
export interface VersionedSecretValue {
  readonly value: Secret
  readonly version: number
}

/**
 * Values by secret id. During a rotation a secret has a second value, whose id has the suffix `.next` or `.previous`.
 */
export type VersionedValuesBySecretId = ReadonlyMap<string, VersionedSecretValue>

/** A version of a secret that a task does not get, with the reason. */
export interface RefusedVersion {
  readonly secretId: string
  readonly version: number
  readonly error: unknown
}

/** Computes the contents of one task's files from the values of its secrets. */
export interface TaskFileRenderer {
  /** The ids of the task's secrets. */
  readonly ids: readonly string[]
  /** Returns the ids of the secret values that a file contains. */
  readonly idsIn: (name: string) => readonly string[]
  /** The names of the files that hold a secret's plain value. */
  readonly namesOf: (secretId: string) => readonly string[]
  /**
   * Renders the templates, and returns the contents by file name. The caller owns the returned contents.
   *
   * @throws SecretsError `TEMPLATE_VALUE_UNFIT` with the name of the template.
   */
  readonly render: (values: VersionedValuesBySecretId) => ReadonlyMap<string, Secret>
  /**
   * Selects the secret values that the task gets. A secret keeps its former value if a template refuses the new value.
   * The refused versions are returned too.
   */
  readonly fit: (
    wanted: VersionedValuesBySecretId,
    former: VersionedValuesBySecretId,
  ) => { readonly values: VersionedValuesBySecretId; readonly unfit: RefusedVersion[] }
  readonly files: (
    values: VersionedValuesBySecretId,
    rendered: ReadonlyMap<string, Secret>,
  ) => ReadonlyMap<string, SecretFile>
}

/** During a rotation, the second valid value of a secret is in a file with one of these suffixes. */
const ROTATION_FILE_SUFFIXES = ['next', 'previous']

/** Strips the rotation suffix from an id, since both values of a rotation are versions of one secret. */
export const stripRotationSuffix = (id: string): string => id.replace(/\.(?:next|previous)$/, '')

/** @param plan - The delivery plan, with a file for each secret and for each template. */
export function createTaskFileRenderer(plan: DeliveryPlan, templates: ReadonlyMap<string, Template>): TaskFileRenderer {
  const names = new Set(plan.files.map(({ name }) => name))
  const own = plan.files.filter(({ name }) => !templates.has(name))
  // If one of the task's own files has the same name as a rotation file, the task's own file takes precedence.
  const others = own
    .flatMap((file) =>
      ROTATION_FILE_SUFFIXES.map((other) => ({
        ...file,
        name: `${file.name}.${other}`,
        secretId: `${file.secretId}.${other}`,
      })),
    )
    .filter(({ name }) => !names.has(name) && Buffer.byteLength(name) <= MAX_TARGET_BYTES)
  const idOf = new Map([...own, ...others].map(({ name, secretId }) => [name, secretId]))
  const ids = [...new Set(own.map(({ secretId }) => secretId))]
  const idsIn = (name: string): readonly string[] => {
    const template = templates.get(name)
    return (template === undefined ? [name] : filesOf(template)).flatMap((file) => idOf.get(file) ?? [])
  }
  const renderOne = (name: string, template: Template, values: VersionedValuesBySecretId): Secret => {
    const byName = filesOf(template).flatMap((file) => {
      const held = values.get(idOf.get(file) ?? '')
      return held === undefined ? [] : [[file, held.value] as const]
    })
    try {
      return renderTemplate(template, new Map(byName), (message) => {
        warnOnce('LEASTWISE_TEMPLATE', `${name}: ${message}`)
      })
    } catch (error) {
      throw error instanceof SecretsError ? new SecretsError(error.code, `${name}: ${error.message}`) : error
    }
  }
  /** Returns the error of a template that uses one of these secrets; null if all such templates render. */
  const faultOf = (secretIds: readonly string[], values: VersionedValuesBySecretId): unknown => {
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
      const unfit: RefusedVersion[] = []
      const accepts = (secretId: string, held: VersionedSecretValue): boolean => {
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
      // The `.next` values are checked too. A refused `.next` value stops a rotation early, before the secret is
      // changed at its source.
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
