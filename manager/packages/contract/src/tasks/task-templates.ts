import { basename, dirname } from 'node:path/posix'
import { checkFiles } from '@leastwise/secrets/delivery/delivery-plan.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { DEFAULT_FILE_MODE } from '@leastwise/secrets/reference.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'
import type { TemplateSource } from '../calls/field-kinds.ts'
import { ClusterError } from '../errors.ts'
import type { TaskRequest } from '../operations/tasks.ts'
import { parseTemplate, type TemplateFormat } from '../secrets/templates/parse-template.ts'
import { filesOf } from '../secrets/templates/template.ts'
import { identityInEnvVarError } from './task-identity.ts'

/** The default format of a template, by its file extension. */
const FORMAT_BY_EXTENSION: ReadonlyMap<string, TemplateFormat> = new Map(
  Object.entries({ json: 'json', yaml: 'yaml', yml: 'yaml', ini: 'ini', cnf: 'cnf', sh: 'shell' } as const),
)
/** Matches file names such as `.env`, `shop.env` and `.env.production`. */
const ENV_FILE_PATTERN = /(?:^|\.)env(?:$|[._-])/i
const TEMPLATE_FORMATS: readonly TemplateFormat[] = [
  'cnf',
  'configparser',
  'env',
  'ini',
  'json',
  'none',
  'shell',
  'url',
  'yaml',
]

const isTemplateFormat = (text: unknown): text is TemplateFormat => TEMPLATE_FORMATS.includes(text as TemplateFormat)

/**
 * Whether only a shell loads the file in this command, as in `. "$LEASTWISE_SECRETS_DIR/shop.env"`. A file of the same
 * name in another directory does not count.
 */
function isFileLoadedOnlyByShell(command: readonly string[], file: string): boolean {
  const script = command
    .join('\n')
    .replace(/["']/g, '')
    .replace(/\$\{(\w+)\}/g, '$$$1')
  if (/--env-file|dotenv/.test(script)) return false
  const directories = new Set(['$LEASTWISE_SECRETS_DIR', '/run/secrets'])
  const steps = /(?<![^\s;&|({])(?:(\.|source|cd)[ \t]+|(\w+)=)([^\s;&|)]+)/g
  for (const [, verb, variable, path = ''] of script.matchAll(steps)) {
    if (verb === '.' || verb === 'source') {
      if (basename(path) === file && directories.has(dirname(path))) return true
    } else if (directories.has(path.replace(/\/$/, ''))) directories.add(verb === 'cd' ? '.' : `$${variable ?? ''}`)
    else if (verb === 'cd') directories.delete('.')
  }
  return false
}

/**
 * Whether a shell may be the reader of a `.env` file. A script can load the file without the command showing it. That
 * is assumed for a name that ends in `.env`, unless the command shows a JavaScript program or `dotenv`.
 */
const mayBeReadByShell = (file: string, command: readonly string[]): boolean =>
  /(?:^|\.)env$/i.test(file) &&
  !/--env-file|dotenv/.test(command.join('\n')) &&
  !/^(?:bun|deno|node|npm|npx|pnpm|tsx|yarn)$/.test(basename(command[0] ?? ''))

/** Lets the `.env` templates that a shell may read hold every value that a shell can read. */
export const allowShellValues = (
  templates: ReadonlyMap<string, Template>,
  command: readonly string[],
): ReadonlyMap<string, Template> =>
  new Map(
    [...templates].map(([file, template]) => [
      file,
      mayBeReadByShell(file, command)
        ? template.map((part) => (typeof part === 'string' ? part : { ...part, orShell: true }))
        : template,
    ]),
  )

/** Returns the default format for a template that does not specify a format. */
export function detectTemplateFormat(file: string, command: readonly string[]): TemplateFormat | undefined {
  const format = FORMAT_BY_EXTENSION.get(file.split('.').at(-1)?.toLowerCase() ?? '')
  if (format !== undefined || !ENV_FILE_PATTERN.test(file)) return format
  return isFileLoadedOnlyByShell(command, file) ? 'shell' : 'env'
}

/** Parses a template. An error message includes the template's name. */
async function parseNamedTemplate(name: string, text: string, format: TemplateFormat): Promise<Template> {
  return await parseTemplate(text, format).catch((error: unknown) => {
    throw error instanceof SecretsError ? new SecretsError(error.code, `${name}: ${error.message}`) : error
  })
}

/**
 * Parses one template. Managers use this function for the template of a task, and workers use it for the template in a
 * signed task definition. The two results must be equal, or the signed task is refused.
 */
export async function parseTemplateSource(
  file: string,
  source: TemplateSource,
  command: readonly string[],
): Promise<Template> {
  const { text, format = detectTemplateFormat(file, command) } = typeof source === 'string' ? { text: source } : source
  if (!isTemplateFormat(format))
    throw new ClusterError(
      'USAGE',
      `the template ${file} needs a format, which its name does not tell; give one of ${TEMPLATE_FORMATS.join(', ')}`,
    )
  const isGuessed = typeof source === 'string' || source.format === undefined
  if (!isGuessed || !mayBeReadByShell(file, command)) return await parseNamedTemplate(file, text, format)
  // A text that only a shell can read has the format `shell`. If it has neither format, the first error is thrown.
  return await parseNamedTemplate(file, text, format).catch(async (error: unknown) => {
    return await parseTemplate(text, 'shell').catch(() => {
      throw error
    })
  })
}

export const parseVariableValue = async (name: string, value: string): Promise<Template> =>
  value.includes('{{') ? await parseNamedTemplate(name, value, 'none') : [value]

function checkTemplateSecrets(template: Template, what: string, secretFiles: readonly string[]): void {
  const unknown = filesOf(template).find((name) => !secretFiles.includes(name))
  if (unknown !== undefined)
    throw new ClusterError(
      'TASK_INVALID',
      `${what} wants the secret in the file ${unknown}, which the task does not have; it has ${secretFiles.join(', ') || 'none'}`,
    )
}

/**
 * Parses the templates of a new task.
 *
 * @param given - The field of an operator's request: text and format, by file name.
 * @param secretFiles - The file names of the task's secrets.
 * @param command - The task's command, which may show which program reads a file.
 * @throws ClusterError `TASK_INVALID` when a template names a file that the task does not have; also the errors of
 * `parseTemplate`.
 */
export async function parseTaskTemplates(
  given: TaskRequest['templates'] = {},
  secretFiles: readonly string[],
  command: readonly string[],
): Promise<{ readonly templates?: Readonly<Record<string, Template>> }> {
  const entries = Object.entries(given)
  if (entries.length === 0) return {}
  const owner = { uid: null, gid: null, mode: DEFAULT_FILE_MODE }
  checkFiles(
    'task',
    [...secretFiles, ...entries.map(([file]) => file)].map((name) => ({ name, ...owner })),
  )
  const templates: (readonly [string, Template])[] = []
  for (const [file, one] of entries) {
    const template = await parseTemplateSource(file, one, command)
    checkTemplateSecrets(template, `the template ${file}`, secretFiles)
    templates.push([file, template])
  }
  return { templates: Object.fromEntries(templates) }
}

// Matches valid variable names. A shell does not pass other names to programs. Only the worker may set variables with
// the prefix `LEASTWISE_`.
const VARIABLE_NAME_PATTERN = /^(?!LEASTWISE_)[A-Za-z_][A-Za-z0-9_]*$/
const SECRET_VARIABLE_NAME_PATTERN = /(?:PASS(?:WORD|WD|PHRASE)|SECRET|TOKEN|KEY)$/
const CONTAINER_SECRETS_DIRECTORY = '/run/secrets/'

/**
 * Refuses an environment variable that is invalid, or that conflicts with a secret file or with a `NAME_FILE` variable.
 * With such a conflict, the program would miss its secret or get two values for the secret.
 */
function checkVariable(name: string, value: string, names: readonly string[], secretFiles: readonly string[]): string {
  const refuse = (why: string): ClusterError => new ClusterError('TASK_INVALID', `the variable ${name} ${why}`)
  if (!VARIABLE_NAME_PATTERN.test(name) || value.includes('\0'))
    throw new ClusterError(
      'TASK_INVALID',
      'the name or the value of a variable is wrong; a name has letters, digits and underscores, and does not begin with LEASTWISE_ or a digit, and a value is a string without zero bytes',
    )
  const twice = [`${name}_FILE`, `${name}__FILE`].find((other) => names.includes(other))
  if (twice !== undefined) throw refuse(`is set, and ${twice} as well; programs take one of the two, so leave one out`)
  const file = secretFiles.find((one) => one.toUpperCase().replace(/[^A-Z0-9]/g, '_') === name)
  if (file !== undefined && SECRET_VARIABLE_NAME_PATTERN.test(name) && !value.includes('{{'))
    throw refuse(
      `is set, and the task has the secret file ${file} as well; set ${name}_FILE=${CONTAINER_SECRETS_DIRECTORY}${file} instead`,
    )
  const path = value.startsWith(CONTAINER_SECRETS_DIRECTORY) ? value.slice(CONTAINER_SECRETS_DIRECTORY.length) : null
  if (path !== null && !secretFiles.includes(path))
    throw refuse(`names a file that the task does not have; it has ${secretFiles.join(', ') || 'none'}`)
  return value
}

/**
 * Parses the variables of a new task. Their values may contain secrets, as templates do.
 *
 * @param given - The field of an operator's request: strings by name.
 * @param files - The file names of the task's secrets, of its templates and of its identity.
 * @throws ClusterError `TASK_INVALID` when a variable is certainly a mistake; also the errors of `parseTemplate`.
 */
export async function parseTaskEnvironment(
  given: TaskRequest['env'] = {},
  files: Readonly<Record<'identity' | 'secrets' | 'templates', readonly string[]>>,
): Promise<{ readonly env?: Readonly<Record<string, Template>> }> {
  const entries = Object.entries(given)
  if (entries.length === 0) return {}
  const names = entries.map(([name]) => name)
  const env: (readonly [string, Template])[] = []
  for (const [name, one] of entries) {
    const value = checkVariable(name, one, names, [...files.secrets, ...files.templates, ...files.identity])
    const template = await parseVariableValue(name, value)
    for (const file of filesOf(template)) if (files.identity.includes(file)) throw identityInEnvVarError(file)
    checkTemplateSecrets(template, `the variable ${name}`, files.secrets)
    env.push([name, template])
  }
  return { env: Object.fromEntries(env) }
}
