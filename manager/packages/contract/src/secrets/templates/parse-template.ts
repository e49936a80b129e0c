import { checkOneOf, checkString } from '@leastwise/base'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { isLongerThan } from '@leastwise/secrets/limits.ts'
import type { Escape, Placeholder, Template } from '@leastwise/secrets/templates/placeholder.ts'
import { envParts, type Mark } from './env-parts.ts'
import { anywhere, type FindPlaces, inConfigparser, inIni, inJson, inShell, inUrl } from './places.ts'
import { inYaml } from './yaml-places.ts'

/** The maximum size of a template's text, in bytes. Configuration files are usually much smaller. */
export const MAX_TEMPLATE_BYTES = 65_536
/** The maximum number of placeholders in one template. It limits the work, because each may get a very large value. */
export const MAX_PLACES = 256

/** The file format of a template, which determines how values are escaped. With `none`, they are inserted unchanged. */
export type TemplateFormat = 'cnf' | 'configparser' | 'env' | 'ini' | 'json' | 'none' | 'shell' | 'url' | 'yaml'

const FINDERS: Readonly<Record<Exclude<TemplateFormat, 'env' | 'yaml'>, FindPlaces>> = {
  cnf: inIni,
  configparser: inConfigparser,
  ini: inIni,
  json: inJson,
  none: anywhere,
  shell: inShell,
  url: inUrl,
}

/** `{{ FILE }}`, `{{ FILE | url }}`, and `{{ "{{" }}` for the braces themselves. */
const GAP = /\{\{\s*(?:"\{\{"|(?<file>[^\s{}|"](?:[^{}|"\n]*[^\s{}|"])?)(?<url>\s*\|\s*url)?)\s*\}\}/g
/** The letter that replaces each placeholder while the text around it is parsed. */
const MARK = 'z'

const refuse = (why: string, line?: number): SecretsError =>
  new SecretsError(
    'TEMPLATE_INVALID',
    `the template has a fault${line === undefined ? '' : ` in line ${line}`}: ${why}`,
  )

function takeGaps(text: string): { readonly rest: string; readonly gaps: readonly Mark[] } {
  const gaps: Mark[] = []
  let rest = ''
  let line = 1
  let from = 0
  const keep = (to: number): void => {
    const kept = text.slice(from, to)
    const [before = '', ...others] = kept.split('{{')
    if (others.length > 0)
      throw refuse(
        'write {{ FILE }} or {{ FILE | url }}, and {{ "{{" }} for two braces',
        line + before.split('\n').length - 1,
      )
    line += before.split('\n').length - 1
    rest += kept
  }
  for (const { 0: whole, index, groups = {} } of text.matchAll(GAP)) {
    keep(index)
    from = index + whole.length
    const { file, url } = groups
    if (file !== undefined) gaps.push({ file, isUrl: url !== undefined, line, mark: rest.length })
    rest += file === undefined ? '{{' : MARK
    line += whole.split('\n').length - 1
    if (gaps.length > MAX_PLACES) throw refuse(`there are more than ${MAX_PLACES} placeholders for secrets`)
  }
  keep(text.length)
  return { rest, gaps }
}

/** Loads the YAML parser only on demand, because most programs use no YAML template. */
async function finderFor(format: Exclude<TemplateFormat, 'env'>): Promise<FindPlaces> {
  return format === 'yaml' ? inYaml(await import('yaml')) : FINDERS[format]
}

/**
 * Returns how to write a percent sign. Python's `configparser` may also read the format `ini`, unless the values have
 * quotes.
 */
function percentIn(format: TemplateFormat, as: Escape): Pick<Placeholder, 'percent'> {
  if (format === 'configparser') return { percent: 'doubled' }
  return format === 'ini' && as === 'ini' ? { percent: 'refused' } : {}
}

/**
 * Parses the template of a configuration file. The placeholder `{{ FILE }}` stands for the value of the secret whose
 * file is named `FILE`.
 *
 * Each value is escaped for its context. So the program that reads the file gets the same value, whether or not the
 * placeholder is in quotes. `{{ FILE | url }}` percent-encodes the value for a URL, also inside a string of another
 * format. Nothing else is evaluated.
 *
 * @throws {@link SecretsError} `TEMPLATE_INVALID` if the text is not valid in `format`, or if a value cannot be escaped
 *   safely at a placeholder. The message names the line of that placeholder.
 */
export async function parseTemplate(text: string, format: TemplateFormat): Promise<Template> {
  checkString('the text of a template', text)
  checkOneOf('the format of a template', format, [...Object.keys(FINDERS), 'env', 'yaml'])
  if (text === '' || isLongerThan(text, MAX_TEMPLATE_BYTES))
    throw refuse(`it must have 1 to ${MAX_TEMPLATE_BYTES} bytes`)
  const { rest, gaps } = takeGaps(text)
  if (format === 'env') return envParts(rest, gaps, refuse)
  const find = await finderFor(format)
  const places = find(
    rest,
    gaps.map(({ mark }) => mark),
  )
  if (places === null) throw refuse(`it is not valid ${format.toUpperCase()}`)
  const parts: (string | Placeholder)[] = []
  let literal = ''
  let from = 0
  for (const [at, { file, isUrl, line, mark }] of gaps.entries()) {
    const place = places[at] ?? 'a secret is not allowed at this position'
    if (typeof place === 'string') throw refuse(place, line)
    const [open, as, close] = place
    literal += rest.slice(from, mark) + open
    if (literal !== '') parts.push(literal)
    parts.push({ file, as: isUrl ? 'url' : as, ...percentIn(format, as) })
    literal = close
    from = mark + MARK.length
  }
  literal += rest.slice(from)
  return literal === '' ? parts : [...parts, literal]
}
