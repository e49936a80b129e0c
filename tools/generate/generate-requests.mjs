// Writes the requests of `callManager` from the definitions of the operations. With --check it writes nothing, and
// fails when the page is not current.
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { pathsBelow } from '../portable.mjs'
import { root, writePage } from './page.mjs'

const source = join(root, 'manager/packages')
const nouns = pathsBelow(join(source, 'contract/src/operations'))

/** Imports TypeScript on every version of Node. What the sources load on demand is left out. */
async function importSource(code) {
  const entry = {
    name: 'entry',
    resolveId: (id) => (id === 'entry' ? id : null),
    resolveDynamicImport: (id) => ({ id, external: true }),
    load: (id) => (id === 'entry' ? code : null),
  }
  const bundle = await rolldown({ input: 'entry', platform: 'node', plugins: [entry] })
  const { output } = await bundle.generate({ format: 'esm' })
  return await import(`data:text/javascript,${encodeURIComponent(output[0].code)}`)
}

const from = (path) => JSON.stringify(join(source, path))
const { RULES_BY_FIELD_KIND, OPERATOR_COMMANDS, ...modules } = await importSource(
  [
    `export { RULES_BY_FIELD_KIND } from ${from('contract/src/calls/field-kinds.ts')}`,
    `export { OPERATOR_COMMANDS } from ${from('cli/src/commands/commands.ts')}`,
    ...nouns.map((file, at) => `export * as noun${at} from ${from(`contract/src/operations/${file}`)}`),
  ].join('\n'),
)
const operations = Object.values(modules)
  .flatMap(Object.values)
  .filter(({ path }) => path !== undefined)
  .sort((a, b) => (a.path < b.path ? -1 : 1))

const INTRO = `<!-- npm run generate makes this page from the definitions of the operations. -->

# Requests

Each method and each command of an operator sends one of these requests. [\`callManager\`](operator.md#callmanager) sends a request by its path, and [\`listFromManager\`](operator.md#listfrommanager) reads a list. The method explains the meaning of each field.`

const code = (text) => `\`${text}\``

const OPERATORS_BY_RIGHT = {
  read: 'Each operator may use it to read.',
  zone: 'An operator of a zone may call it for that zone.',
  all: 'It needs all rights.',
}

/** A usage such as `autolock on|rotate|off` sends one request for each word. Other commands name their operation. */
function findCommand(path) {
  const [noun, verb] = path.split('/')
  const withChoice = OPERATOR_COMMANDS.find(
    ({ name, usage }) => name === noun && usage.split(' ')[1]?.split('|').includes(verb),
  )
  if (withChoice !== undefined) return { words: `${noun} ${verb}`, heading: noun }
  const name = OPERATOR_COMMANDS.find((each) => each.path === path)?.name
  return name && { words: name, heading: name.replaceAll(' ', '-') }
}

/** A field may have another name in the request than in the method, and another on the command line. */
function describeField([name, { kind, optional, wire = name, flag, argument, isSetByMethod }]) {
  const isRenamed = kind === 'bytes' || wire !== name
  const onCommandLine = flag?.split(' ')[0] ?? argument
  const facts = [
    RULES_BY_FIELD_KIND[kind].wanted,
    !optional && 'required',
    isSetByMethod ? 'set by the method' : isRenamed && `for ${code(name)}`,
    onCommandLine && code(onCommandLine),
  ]
  return `- ${kind === 'bytes' ? 'The body' : code(wire)}: ${facts.filter(Boolean).join(', ')}`
}

function describeOperation({ path, form, method, needs, fields, filters, inQuery, isLocalOnly }) {
  const entries = form === 'list' ? [] : Object.entries(fields)
  const isInQuery = inQuery === true || entries.some(([, { kind }]) => kind === 'bytes')
  const command = findCommand(path)
  const facts = [
    typeof method === 'string' ? `Method: ${code(method)}.` : `No method: ${method.reason}.`,
    command && `Command: [${code(command.words)}](../reference/command-line.md#${command.heading}).`,
    form === 'list' &&
      `It is a list${filters.length === 0 ? '' : ` with the filters ${filters.map(code).join(', ')}`}.`,
    isInQuery && 'The fields are in the query.',
    form === 'stream' && 'The answer has one JSON object on each line.',
    isLocalOnly ? 'Operators on other machines are refused.' : OPERATORS_BY_RIGHT[needs],
  ]
  const paragraphs = [`## ${code(path)}`, facts.filter(Boolean).join(' '), entries.map(describeField).join('\n')]
  return paragraphs.filter(Boolean).join('\n\n')
}

writePage('manager/docs/api/requests.md', `${[INTRO, ...operations.map(describeOperation)].join('\n\n')}\n`)
