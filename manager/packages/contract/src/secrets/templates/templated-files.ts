import { copyData, readOptions } from '@leastwise/base'
import { SIGNAL_OPTIONS } from '@leastwise/secrets/delivery/mount-rules.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { SecretReader } from '@leastwise/secrets/ports.ts'
import { DEFAULT_FILE_MODE, type GrantReference } from '@leastwise/secrets/reference.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { Placeholder, Template } from '@leastwise/secrets/templates/placeholder.ts'
import { ESCAPES } from './escapes.ts'
import { filesOf, renderTemplate } from './template.ts'

/** The secret files of a task (`references`), and the reader that provides their contents. */
export interface TaskFiles {
  readonly references: readonly GrantReference[]
  readonly reader: SecretReader
}

const isPart = (part: unknown): part is string | Placeholder => {
  const { file, as } = Object(part) as Partial<Record<keyof Placeholder, unknown>>
  return typeof part === 'string' || (typeof file === 'string' && typeof as === 'string' && Object.hasOwn(ESCAPES, as))
}

/**
 * Parses templates that another process has sent as JSON, and returns them by the names of their output files.
 *
 * @throws {@link SecretsError} `TEMPLATE_INVALID` for any other text.
 */
export function readTemplates(json: string): ReadonlyMap<string, Template> {
  try {
    const templates = Object.entries(JSON.parse(json) as Readonly<Record<string, unknown>>)
    if (templates.every((one): one is [string, Template] => Array.isArray(one[1]) && one[1].every(isPart)))
      return new Map(templates)
  } catch {
    // Invalid JSON gets the same error, which is thrown below.
  }
  throw new SecretsError(
    'TEMPLATE_INVALID',
    'the templates of the task cannot be read; refuse the manager that sent them',
  )
}

/**
 * Adds one file for each template to the secret files of a task. The returned reader renders a template at each read,
 * with the current values. It can throw the errors of {@link renderTemplate}.
 */
export function withTemplates({ references, reader }: TaskFiles, templates: ReadonlyMap<string, Template>): TaskFiles {
  // These ids cannot collide with the ids that a cluster gives to its secrets.
  const made = new Map(
    copyData([...templates]).map(([target, template], at) => [`template-${at}`, { target, template }]),
  )
  const idOf = new Map(references.map(({ target, secretId }) => [target, secretId]))
  const read = async (template: Template, options: { readonly signal: AbortSignal }): Promise<Secret> => {
    const values = new Map<string, Secret>()
    try {
      for (const file of filesOf(template)) {
        const id = idOf.get(file)
        if (id !== undefined) values.set(file, await reader.read(id, options))
      }
      return renderTemplate(template, values)
    } finally {
      for (const value of values.values()) value[Symbol.dispose]()
    }
  }
  const owner = { uid: null, gid: null, mode: DEFAULT_FILE_MODE }
  return {
    references: [
      ...copyData(references),
      ...[...made].map(([secretId, { target }]) => ({ secretId, target, ...owner })),
    ],
    reader: {
      read: async (id, givenOptions) => {
        const options = readOptions('reader.read', givenOptions, SIGNAL_OPTIONS)
        const one = made.get(id)
        return one === undefined ? await reader.read(id, options) : await read(one.template, options)
      },
    },
  }
}
