import { deepStrictEqual } from 'node:assert'
import { parse as parseEnv } from 'dotenv'
import { parse as parseYaml } from 'yaml'
import { Secret } from '../../../../packages/secrets/src/secret.ts'
import type { Template } from '../../../../packages/secrets/src/templates/placeholder.ts'
import { attempt, isRefusal, type Targets } from '../../../../test/fuzz/target.ts'
import { parseTemplate, type TemplateFormat } from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import { renderTemplate } from '../../../packages/contract/src/secrets/templates/template.ts'

const TEMPLATES: readonly (readonly [TemplateFormat, string, ((file: string) => unknown)?])[] = [
  ['json', '{"a":"x{{ p }}y","b":[{{ p }}, 1]}', JSON.parse],
  [
    'yaml',
    'a: {{ p }}\nb: "x {{ p }}"\nc:\n  - \'{{ p }}\'\n  - k: |\n      text\n# c\nd: { e: {{ p }} }\n',
    (file): unknown => parseYaml(file, { logLevel: 'error', stringKeys: true }),
  ],
  ['env', 'A={{ p }}\nexport B="x{{ p }}" # c\nC=\'{{ p }}\'\nD="a\nb"\nE=1\n', parseEnv],
  ['ini', '[s]\na = {{ p }}\nb="x{{ p }}"\n; c\n'],
  ['cnf', '[s]\na = {{ p }}\n# c\n'],
  ['configparser', '[s]\na: %%{{ p }}\n'],
  ['shell', 'A={{ p }}\nB="$X {{ p }}" C=\'{{ p }}\' # d\n'],
  ['url', 'pg://u:{{ p }}@h {{ "{{" }}'],
  ['none', '{{ p | url }} {{ p | json }}'],
]
const PLAIN_VALUE = 'Qq7Qq'
const HARD_VALUES = ['a"b\\c: #d', "e'f\nX=1", 'n g']

/** Returns the file, or `undefined` after a refusal or a warning that some readers get another value. */
function render(template: Template, value: string): string | undefined {
  const warnings: string[] = []
  try {
    const file = renderTemplate(template, new Map([['p', Secret.copyOf(Buffer.from(value))]]), (text) =>
      warnings.push(text),
    )
    return warnings.length > 0 ? undefined : file.expose((bytes) => Buffer.from(bytes).toString())
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
}

/** What a reader should find in a file with `value`, given what it finds with the plain value. */
function withValue(read: unknown, value: string): unknown {
  if (typeof read === 'string') return read.replaceAll(PLAIN_VALUE, () => value)
  if (Array.isArray(read)) return read.map((item) => withValue(item, value))
  if (read?.constructor !== Object) return read
  return Object.fromEntries(Object.entries(read).map((entry) => withValue(entry, value) as [string, unknown]))
}

export const templateTargets: Targets = {
  // The first byte chooses the format.
  templates: () => ({
    files: /^contract\/src\/secrets\/templates\/(?!templated)|^secrets\/src\/templates\//,
    seeds: TEMPLATES.map(([, text], at) => `${String.fromCharCode(at)}${text}`),
    words: ['{{ p }}', '\n', '\r', '\t', ': ', '- ', '&a ', '*a', '!!str ', '`', '$'],
    inputs: 1500,
    maxBytes: 65_537,
    run: async (input) => {
      const [format, , read] = TEMPLATES[(input[0] ?? 0) % TEMPLATES.length]!
      const text = input.toString('utf8', 1)
      const template = await parseTemplate(text, format)
      const plain = render(template, PLAIN_VALUE)
      if (plain === undefined) return false
      // A filter chooses the escapes, in place of the format. dotenv needs quadratic time for a run of empty lines.
      const usual = /\|\s*\w+\s*\}\}|\s{256}/.test(text) ? undefined : attempt(() => read?.(plain))
      const isScript = template.some((part) => typeof part !== 'string' && part.orShell === true)
      for (const value of HARD_VALUES) {
        const file = render(template, value)
        if (file === undefined || usual === undefined) continue
        const [found, wanted] = [attempt(() => read?.(file)), withValue(usual, value)]
        // dotenv may misread the values of a shell script, but it must find no other variables.
        if (isScript) deepStrictEqual(Object.keys(found!), Object.keys(wanted!), 'a value adds a variable')
        else deepStrictEqual(found, wanted, `a value changes in the format ${format}`)
      }
      return true
    },
  }),
}
