// Fails if `packages` or `blocks` exports a function, class or constant that only the manager reaches. Such code
// belongs in `manager`. A declaration reaches each top-level name that it mentions, and an import reaches its target.
//
//   node tools/lint/check-manager-only.mjs   checks the working directory
import { existsSync, globSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import ts from 'typescript'
import { withSlashes } from '../portable.mjs'

/** These run without an entry point: the two commands, and the thread that signs. */
const PROGRAMS = ['blocks/commands/src/*/*-command.ts', 'blocks/external/src/issue-pool/issue-worker.ts']
/** For each reason, the declarations that stay in the SDK. */
const EXCEPTIONS = 'tools/lint/manager-only.json'
/** Stands for all names of a file. */
const ALL = '*'

const findFiles = (patterns) => globSync(patterns).map(withSlashes)
const sdkFiles = findFiles('{packages,blocks}/*/src/**/*.ts')
const managerFiles = findFiles('manager/packages/*/src/**/*.ts')

/** Returns the file that an import names, or null for a library. */
function resolveImport(file, specifier) {
  if (specifier.startsWith('.')) return posix.join(posix.dirname(file), specifier)
  const [, name, path = 'index.ts'] = /^@leastwise\/([^/]+)(?:\/(.+))?$/.exec(specifier) ?? []
  return [`packages/${name}/src/${path}`, `blocks/${name}/src/${path}`].find((each) => existsSync(each)) ?? null
}

/** Returns the keys of all that a statement mentions. A key is a file and a name, with a space between them. */
function mentionsIn(file, statement) {
  const keys = []
  const visit = (node) => {
    const isMember = ts.isPropertyAccessExpression(node.parent) && node.parent.name === node
    if (ts.isIdentifier(node) && !isMember) keys.push(`${file} ${node.text}`)
    const isDynamicImport = ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword
    if (isDynamicImport && ts.isStringLiteral(node.arguments[0]))
      keys.push(`${resolveImport(file, node.arguments[0].text)} ${ALL}`)
    ts.forEachChild(node, visit)
  }
  visit(statement)
  return keys
}

/** Returns each name that an import or an export list binds, with the key of its target. */
function bindingsOf(file, statement) {
  const target = statement.moduleSpecifier ? resolveImport(file, statement.moduleSpecifier.text) : file
  const list = statement.exportClause ?? statement.importClause?.namedBindings
  if (list?.elements === undefined) return [[list?.name.text ?? ALL, `${target} ${ALL}`]]
  return list.elements.map(({ name, propertyName = name }) => [name.text, `${target} ${propertyName.text}`])
}

function namesOf(statement) {
  const declarations = ts.isVariableStatement(statement) ? statement.declarationList.declarations : [statement]
  return declarations.map(({ name }) => name?.text ?? ALL)
}

/** For each key, the keys that it reaches directly. */
const edges = new Map()
/** The keys of the SDK's exports that are no mere types. */
const sdkValues = []
/** For each file, the files of its `export * from`. */
const starExports = new Map()
const addEdges = (key, targets) => edges.getOrInsert(key, []).push(...targets)

for (const file of [...sdkFiles, ...managerFiles]) {
  const source = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.Latest, true)
  for (const statement of source.statements) {
    const isExportList = ts.isExportDeclaration(statement)
    if (isExportList && statement.exportClause === undefined)
      starExports.getOrInsert(file, []).push(resolveImport(file, statement.moduleSpecifier.text))
    if (isExportList || ts.isImportDeclaration(statement)) {
      for (const [name, target] of bindingsOf(file, statement)) {
        addEdges(`${file} ${name}`, [target])
        if (isExportList) addEdges(`${file} ${ALL}`, [target])
      }
      continue
    }
    const isType = ts.isInterfaceDeclaration(statement) || ts.isTypeAliasDeclaration(statement)
    const isExported = statement.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword) === true
    for (const name of namesOf(statement)) {
      addEdges(`${file} ${name}`, mentionsIn(file, statement))
      addEdges(`${file} ${ALL}`, [`${file} ${name}`])
      if (isExported && !isType && !file.startsWith('manager/')) sdkValues.push(`${file} ${name}`)
    }
  }
}

function reachedFrom(files) {
  const reached = new Set(files.map((file) => `${file} ${ALL}`))
  for (const key of reached) {
    const [file, name] = key.split(' ')
    for (const target of edges.get(key) ?? []) reached.add(target)
    for (const target of starExports.get(file) ?? []) reached.add(`${target} ${name}`)
  }
  return reached
}

const entryPoints = Object.values(JSON.parse(readFileSync('package.json', 'utf8')).exports)
  .filter((target) => typeof target !== 'string')
  .map((target) => posix.normalize(target['@leastwise/source']))
  .filter((file) => !file.startsWith('manager/'))
const ofSdk = reachedFrom([...entryPoints, ...findFiles(PROGRAMS)])
const ofManager = reachedFrom(managerFiles)
const ofManagerOnly = new Set(sdkValues.filter((key) => ofManager.has(key) && !ofSdk.has(key)))
const listed = new Set(Object.values(JSON.parse(readFileSync(EXCEPTIONS, 'utf8'))).flat())

function report(keys, problem) {
  for (const key of keys) {
    console.error(`${key}: ${problem}`)
    process.exitCode = 1
  }
}

report(ofManagerOnly.difference(listed), 'only the manager reaches this; move it to manager/packages')
if (managerFiles.length > 0)
  report(listed.difference(ofManagerOnly), `needs no exception; remove it from ${EXCEPTIONS}`)
