import { isDeepStrictEqual } from 'node:util'
import { parseTemplateSource, parseVariableValue } from '@leastwise/contract'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'
import { type ExactFields, type Repository, type Task as SignedTask, signedFieldsFor } from '@leastwise/trust'
import type { TaskFieldsToVerify } from './task-fields.ts'

/** The signed templates and variables that can be parsed, by name. */
interface ParsedSignedTemplates {
  readonly templates: ReadonlyMap<string, Template>
  readonly variables: ReadonlyMap<string, Template>
}

/** The placeholder for the text of a template that is not signed. The empty text matches no signature. */
const UNSIGNED_TEMPLATE_PLACEHOLDER = ''

const parsedTemplatesCache = new WeakMap<ExactFields, Promise<ParsedSignedTemplates>>()

/**
 * Formats the value of a variable with its secret placeholders, in the form that the policy's permissions are matched
 * against.
 */
export const formatVariableValue = (value: Template, formatText = (text: string) => text): string =>
  value
    .map((part) =>
      typeof part === 'string' ? formatText(part) : `{{ ${part.file}${part.as === 'url' ? ' | url' : ''} }}`,
    )
    .join('')

async function parseTemplatesByName<Source>(
  sources: Readonly<Record<string, Source>> | undefined,
  parse: (name: string, source: Source) => Promise<Template>,
): Promise<ReadonlyMap<string, Template>> {
  const all = new Map<string, Template>()
  for (const [name, source] of Object.entries(sources ?? {})) {
    // A signed template or variable that cannot be parsed is skipped, so it matches no task.
    const template = await parse(name, source).catch(() => null)
    if (template !== null) all.set(name, template)
  }
  return all
}

const parseSignedTemplates = async (
  { templates, env }: ExactFields,
  command: readonly string[],
): Promise<ParsedSignedTemplates> => ({
  templates: await parseTemplatesByName(
    templates,
    async (file, source) => await parseTemplateSource(file, source, command),
  ),
  variables: await parseTemplatesByName(env, parseVariableValue),
})

/**
 * Describes a task for the signature check. The signed text of each template and variable is parsed. If the result
 * equals the task's template or variable, the description contains that signed text.
 */
function describeTaskWithSignedTexts(
  work: TaskFieldsToVerify,
  signed: ExactFields,
  texts: ParsedSignedTemplates | null,
): SignedTask {
  const { image = null, handler, command = [], templates = [], variables = [], ...fields } = work
  const sources = [...templates].map(([file, template]) => {
    const source = isDeepStrictEqual(texts?.templates.get(file), template) ? signed.templates?.[file] : undefined
    return [file, source ?? UNSIGNED_TEMPLATE_PLACEHOLDER] as const
  })
  const env: (readonly [string, string])[] = []
  const environment: string[] = []
  for (const [name, value] of variables) {
    const text = isDeepStrictEqual(texts?.variables.get(name), value) ? signed.env?.[name] : undefined
    if (text === undefined) environment.push(`${name}=${formatVariableValue(value)}`)
    else env.push([name, text])
  }
  return {
    image,
    ...(handler === undefined ? {} : { handler }),
    command,
    wants: { environment },
    fields: { ...fields, templates: Object.fromEntries(sources), env: Object.fromEntries(env) },
  }
}

/**
 * Returns the descriptions of a task that `admit` can compare with signatures; at least one.
 *
 * Operators sign the text of a template, and a manager sends its parsed form. This node parses the signed text itself.
 * So a manager can change neither the template's text nor the way a secret is escaped in the template.
 */
export async function describeTaskForSignatureCheck(
  repository: Repository | null,
  work: TaskFieldsToVerify,
): Promise<readonly SignedTask[]> {
  const plain = describeTaskWithSignedTexts(work, {}, null)
  const hasTexts = (work.templates?.size ?? 0) + (work.variables?.size ?? 0) > 0
  const descriptions = new Map<string, SignedTask>()
  for (const signed of hasTexts && repository !== null ? signedFieldsFor(repository, plain) : []) {
    const texts = parsedTemplatesCache.get(signed) ?? parseSignedTemplates(signed, plain.command)
    parsedTemplatesCache.set(signed, texts)
    const description = describeTaskWithSignedTexts(work, signed, await texts)
    descriptions.set(JSON.stringify(description), description)
  }
  return descriptions.size === 0 ? [plain] : [...descriptions.values()]
}
