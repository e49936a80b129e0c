// Writes docs/reference/operations.md from the definitions of the operations. With --check it writes nothing, and fails
// when the page is not current.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { root, table, writePage } from './page.mjs'

const source = join(root, 'packages')
const nouns = readdirSync(join(source, 'contract/src/operations')).sort()

/** Imports TypeScript on every version of Node. What the sources load on demand is left out. */
async function importSource(code) {
  const entry = {
    name: 'entry',
    resolveId: (id) => (id === 'entry' ? id : null),
    resolveDynamicImport: (id) => ({ id, external: true }),
    load: (id) => (id === 'entry' ? code : null),
  }
  const bundle = await rolldown({ input: 'entry', platform: 'node', plugins: [entry], transform: { target: 'node20' } })
  const { output } = await bundle.generate({ format: 'esm' })
  return await import(`data:text/javascript,${encodeURIComponent(output[0].code)}`)
}

const from = (path) => JSON.stringify(join(source, path))
const { RULES_BY_FIELD_KIND, listOperatorCommands, ...modules } = await importSource(
  [
    `export { RULES_BY_FIELD_KIND } from ${from('contract/src/calls/field-kinds.ts')}`,
    `export { listOperatorCommands } from ${from('cli/src/commands/commands.ts')}`,
    ...nouns.map((file, at) => `export * as noun${at} from ${from(`contract/src/operations/${file}`)}`),
  ].join('\n'),
)
const operations = Object.values(modules)
  .flatMap(Object.values)
  .filter(({ path }) => path !== undefined)
  .sort((a, b) => (a.path < b.path ? -1 : 1))
const commands = listOperatorCommands('leastwise')

const code = (text) => `\`${text.replaceAll('|', '\\|')}\``

function sectionOf({ path, form, method, fields, filters, inQuery, isLocalOnly }) {
  const entries = form === 'list' ? [] : Object.entries(fields)
  const isInQuery = inQuery === true || entries.some(([, { kind }]) => kind === 'bytes')
  const command = commands.find((each) => each.path === path)?.name
  const facts = [
    typeof method === 'string' ? `Method: ${code(method)}.` : `No method: ${method.reason}.`,
    command && `Command: [${code(command)}](command-line.md#${command.replaceAll(' ', '-')}).`,
    form === 'list' &&
      `It is a list${filters.length === 0 ? '' : ` with the filters ${filters.map(code).join(', ')}`}.`,
    isInQuery && 'The fields are in the query.',
    form === 'stream' && 'The answer has one JSON object on each line.',
    isLocalOnly && 'Operators on other machines are refused.',
  ]
  const rows = entries.map(([name, { kind, optional, wire = name, flag, argument, isSetByMethod }]) => [
    kind === 'bytes' ? 'the body' : code(wire),
    `${RULES_BY_FIELD_KIND[kind].wanted}${optional ? '' : ', required'}`,
    isSetByMethod ? '' : code(name),
    (flag ?? argument) === undefined ? '' : code(flag ?? argument),
  ])
  const headings = ['in a request', 'type', 'in a program', 'on the command line']
  return [`## ${path}`, facts.filter(Boolean).join(' '), ...(rows.length > 0 ? [table(headings, rows)] : [])].join(
    '\n\n',
  )
}

const INTRO = `<!-- npm run generate makes this page from packages/contract/src/operations. -->

# Operations

A manager has these operations. A program calls the [method](../api/types/ManagerMethods.md) of each. \`callManager\` sends the path and the fields of a request by themselves, without the defaults of the method, and \`listFromManager\` reads a list.

Methods and commands refuse a field that the operation does not have. \`callManager\` also takes the name that a field has in the method. It leaves other fields out, with the warning \`LEASTWISE_IGNORED\`, so an answer can be changed and sent back. It refuses such a field with \`USAGE\` if the field may be meant as a limit:

- The name resembles a field that the request does not set, as \`zones\` resembles \`zone\`.
- The request creates a token without a limit on its lifetime or its uses.
- The field asks for a dry run, which no operation has.

A list method can be a callback, as in \`.then(manager.secrets.list)\`. It ignores an argument that is no filter, with the same warning. It refuses a filter with a misspelled name.`

writePage('docs/reference/operations.md', `${[INTRO, ...operations.map(sectionOf)].join('\n\n')}\n`)
