// A plugin of rolldown for `npm run fuzz`. It makes each branch of the packages call `fuzzCount` with its number.
import { pathToFileURL } from 'node:url'

/** The fields of a node that hold a branch. */
const BRANCHES = {
  ArrowFunctionExpression: ['body'],
  CatchClause: ['body'],
  ConditionalExpression: ['consequent', 'alternate'],
  DoWhileStatement: ['body'],
  ForInStatement: ['body'],
  ForOfStatement: ['body'],
  ForStatement: ['body'],
  FunctionDeclaration: ['body'],
  FunctionExpression: ['body'],
  IfStatement: ['consequent', 'alternate'],
  LogicalExpression: ['right'],
  WhileStatement: ['body'],
}

/** `files` gets the file of each branch, and `words` the short string literals of each file. */
export function countBranches({ files, words }) {
  function rewrite(code, file, program) {
    let [out, copied] = ['', 0]
    const insert = (at, text) => {
      out += code.slice(copied, at) + text
      copied = at
    }
    const visit = (node, isBranch) => {
      const count = isBranch ? `fuzzCount(${files.push(file) - 1})` : null
      const isStatement = node.type.endsWith('Statement')
      if (isBranch) insert(node.start, isStatement ? `{${count};` : `(${count},`)
      if (node.type === 'Literal' && typeof node.value === 'string' && /^[^]{1,24}$/.test(node.value))
        (words[file] ??= []).push(node.value)
      const branches = (BRANCHES[node.type] ?? []).map((field) => node[field])
      const children = Object.values(node)
        .flat()
        .filter((child) => typeof child?.type === 'string')
      for (const child of children.sort((one, other) => one.start - other.start)) visit(child, branches.includes(child))
      if (isBranch) insert(node.end, isStatement ? '}' : ')')
    }
    visit(program, false)
    return out + code.slice(copied)
  }
  return {
    name: 'count-branches',
    transform(source, path) {
      // The bundle lies in another folder, and some modules read files beside their source.
      const code = source.replaceAll('import.meta.url', JSON.stringify(pathToFileURL(path).href))
      const file = /.*\/(?:packages|blocks)\/([a-z-]+\/src\/(?!(?:kms\/)?gen\/).+\.ts)$/.exec(path)?.[1]
      return file === undefined ? code : rewrite(code, file, this.parse(code, { lang: 'ts' }))
    },
  }
}
