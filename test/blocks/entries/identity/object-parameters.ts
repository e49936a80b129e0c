// Asks the compiler which public calls take a parsed request or certificate.

import { join } from 'node:path'
import ts from 'typescript'
import { ENTRY_POINTS, ROOT } from '../../../architecture/repository.ts'

const isOurs = ({ declarations = [] }: ts.Symbol): boolean =>
  declarations.some((node) => !node.getSourceFile().fileName.includes('/node_modules/'))

/** This also holds for the fields of a type such as `Pick<Certificate, 'der'>`. */
const isParsedField = ({ declarations = [] }: ts.Symbol): boolean =>
  declarations.some(({ parent }) => ts.isInterfaceDeclaration(parent) && /^(?:Certificate|Csr)$/.test(parent.name.text))

function holdsObject(checker: ts.TypeChecker, given: ts.Type, seen = new Set<ts.Type>()): boolean {
  const type = checker.getBaseConstraintOfType(given) ?? given
  if (seen.has(type)) return false
  seen.add(type)
  const fields = type.getProperties().filter(isOurs)
  const inner = type.isUnion()
    ? type.types
    : [...((type as ts.TypeReference).typeArguments ?? []), ...fields.map((field) => checker.getTypeOfSymbol(field))]
  return fields.some(isParsedField) || inner.some((each) => holdsObject(checker, each, seen))
}

/** Returns the exported functions and methods that take such an object, at any depth of an argument. */
export function callsWithObjects(): readonly string[] {
  const files = ENTRY_POINTS.filter(({ specifier }) => !specifier.endsWith('/internal')).map(({ source }) =>
    join(ROOT, source),
  )
  const options = { module: ts.ModuleKind.NodeNext, customConditions: ['@leastwise/source'], strict: true, types: [] }
  const program = ts.createProgram(files, options)
  const checker = program.getTypeChecker()
  const takesObject = (call: ts.Type) =>
    call
      .getNonNullableType()
      .getCallSignatures()
      .some(({ parameters }) => parameters.some((one) => holdsObject(checker, checker.getTypeOfSymbol(one))))
  const exported = files
    .flatMap((file) => checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!))
    .map((one) => ((one.flags & ts.SymbolFlags.Alias) === 0 ? one : checker.getAliasedSymbol(one)))
  const names = [...new Set(exported)].flatMap((symbol) => {
    const isType = (symbol.flags & ts.SymbolFlags.Type) !== 0
    const type = isType ? checker.getDeclaredTypeOfSymbol(symbol) : checker.getTypeOfSymbol(symbol)
    const methods = type.getProperties().filter((one) => isOurs(one) && takesObject(checker.getTypeOfSymbol(one)))
    return [...(takesObject(type) ? [symbol.name] : []), ...methods.map(({ name }) => `${symbol.name}.${name}`)]
  })
  return [...new Set(names)].toSorted()
}
