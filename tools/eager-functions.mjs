import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'
import { readText } from './portable.mjs'

export const LIST = join(import.meta.dirname, 'start-functions.txt')

/** The bundler appends `$1` and so on to names that occur twice. */
export const plainName = (name) => name.replace(/\$\d+$/, '')

/** The list has a paragraph for each build. Its first word is the folder of that build. */
function namesOf(folder) {
  const paragraphs = readText(LIST).split('\n\n')
  return new Set(paragraphs.map((text) => text.split(/\s+/)).find(([first]) => first === folder) ?? [])
}

const isFunction = ({ type }) => /^(ArrowFunctionExpression|FunctionExpression|FunctionDeclaration)$/.test(type)

/** Methods and inner declarations have no form in parentheses. */
const canBeEager = (node, parent) =>
  node.type === 'FunctionDeclaration'
    ? parent.type === 'Program'
    : parent.type !== 'MethodDefinition' && (parent.type !== 'Property' || (parent.kind === 'init' && !parent.method))

/** Calls `found` for each function to compile at once. Within these, that includes the callbacks without a name. */
function findEager(node, parent, names, found) {
  if (isFunction(node)) {
    const name = (node.id ?? parent.id ?? parent.key)?.name
    if (!canBeEager(node, parent) || (name === undefined ? found.depth === 0 : !names.has(plainName(name)))) return
    found.nodes.push(node)
  }
  found.depth += Number(isFunction(node))
  for (const value of Object.values(node))
    for (const child of Array.isArray(value) ? value : [value])
      if (typeof child?.type === 'string') findEager(child, node, names, found)
  found.depth -= Number(isFunction(node))
}

/** The large files that a manager and `leastwise run` load. An agent would save 5 % of its start, and take 10 MB more. */
const WORTHWHILE = /^(manager\/(core|first)|program\/node)\.js$/

/** Returns the text of a built file with the same behaviour. `path` is its place below dist. */
export function withEagerFunctions(code, path, names) {
  if (!WORTHWHILE.test(path)) return code
  const found = { nodes: [], depth: 0 }
  findEager(parseAst(code), null, names ?? namesOf(path.split('/')[0]), found)
  const hoisted = []
  const marks = found.nodes.flatMap((node) => [
    [node.start, node, true],
    [node.end, node, false],
  ])
  let [rest, text, at] = ['', '', 0]
  for (const [position, { type, id }, isStart] of marks.sort(([a], [b]) => a - b)) {
    text += code.slice(at, position)
    at = position
    if (type !== 'FunctionDeclaration') text += isStart ? '(' : ')'
    else {
      // A declaration can be called from the start of the file, so its variable is set there.
      if (isStart) rest += text
      else hoisted.push(`var ${id.name} = (${text});\n`)
      text = ''
    }
  }
  const all = rest + text + code.slice(at)
  // The notices of the libraries stay at the top.
  const head = /^(\s*(\/\/.*\n|\/\*![\s\S]*?\*\/))*/.exec(all)[0]
  return `${head}\n${hoisted.join('')}${all.slice(head.length)}`
}
