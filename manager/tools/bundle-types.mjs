// Writes the types of one entry point as one file, with only the declarations that its exports need.
import ts from 'typescript'
import { withSlashes } from '../portable.mjs'

const statementOf = (node) => ts.findAncestor(node, (at) => at.parent !== undefined && ts.isSourceFile(at.parent))

/** Whether a declaration gives a name to a whole statement. Members and parameters do not. */
const isTopLevel = (declaration) => ts.isVariableDeclaration(declaration) || statementOf(declaration) === declaration

/** The module from which a name is imported, if it is one of Node. */
function builtinImportOf(symbol) {
  const specifier = symbol.declarations?.find(ts.isImportSpecifier)
  const from = specifier && statementOf(specifier).moduleSpecifier.text
  return from?.startsWith('node:') ? { from, name: (specifier.propertyName ?? specifier.name).text } : null
}

/**
 * @param entry - A `.d.ts` file.
 * @param folder - Declarations below it are copied. Any other type must be global or come from Node.
 * @param values - The exports of the JavaScript. `export type *` also names other values, which are left out.
 */
export function bundleTypes(entry, folder, values) {
  const program = ts.createProgram([entry], { module: ts.ModuleKind.NodeNext, types: ['node'] })
  const checker = program.getTypeChecker()
  const resolved = (symbol) => (symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol)
  const names = new Map()
  const imports = new Set()
  const statements = new Set()

  const uniqueName = (key, wanted) => {
    const isTaken = (name) =>
      [...names.values()].includes(name) || checker.resolveName(name, undefined, ts.SymbolFlags.All, false)
    for (let name = wanted; !names.has(key); name += '_') if (!isTaken(name)) names.set(key, name)
    return names.get(key)
  }

  /** Adds what a symbol needs. Returns its name in the bundle, or null if its text stays. */
  const include = (symbol) => {
    const builtin = builtinImportOf(symbol)
    if (builtin !== null) {
      const name = uniqueName(`${builtin.from} ${builtin.name}`, builtin.name)
      imports.add(`import type { ${builtin.name} as ${name} } from '${builtin.from}';`)
      return name
    }
    const target = checker.getExportSymbolOfSymbol(resolved(symbol))
    const own = (target.declarations ?? []).filter(
      (declaration) => declaration.getSourceFile().fileName.startsWith(withSlashes(folder)) && isTopLevel(declaration),
    )
    if (own.length === 0 && symbol.flags & ts.SymbolFlags.Alias)
      throw new Error(`the types of ${entry} need ${symbol.name} of another package`)
    for (const declaration of own) statements.add(statementOf(declaration))
    return own.length === 0 ? null : uniqueName(target, target.name)
  }

  const print = (statement) => {
    const { text } = statement.getSourceFile()
    let [printed, at] = ['', statement.getStart(undefined, true)]
    const replace = (from, to, by) => {
      printed += text.slice(at, from) + by
      at = to
    }
    const visit = (node) => {
      if (node.kind === ts.SyntaxKind.ExportKeyword) return replace(node.getStart(), node.end + 1, '')
      if (!ts.isIdentifier(node)) return void ts.forEachChild(node, visit)
      const symbol = checker.getSymbolAtLocation(node)
      const name = symbol === undefined ? null : include(symbol)
      if (name === null) return
      if (ts.isImportTypeNode(node.parent))
        replace(node.parent.getStart(), node.end, node.parent.isTypeOf ? `typeof ${name}` : name)
      else replace(node.getStart(), node.end, name)
    }
    visit(statement)
    return printed + text.slice(at, statement.end)
  }

  const exported = checker
    .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)))
    .filter((symbol) => values.includes(symbol.name) || !(resolved(symbol).flags & ts.SymbolFlags.Value))
    .map((symbol) => `export { ${include(symbol)} as ${symbol.name} };`)
  // The set grows during the iteration.
  const declarations = Array.from(statements, print)
  const references = ['/// <reference types="node" />', '/// <reference lib="esnext.disposable" />']
  return `${[...references, ...imports, ...declarations, ...exported].join('\n')}\n`
}
