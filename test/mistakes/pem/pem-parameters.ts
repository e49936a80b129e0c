// Asks the compiler which public calls take a text that its name shows to be PEM.

import { join } from 'node:path'
import ts from 'typescript'
import { ENTRY_POINTS, ROOT } from '../../architecture/repository.ts'

const NAME_OF_PEM =
  /^(?:ca|cert|file|keys?|signers)$|(?:pem|csr|crl|roots?|bundle|certificates?|chain|intermediates|(?:private|public)keys?)$/i
/** These types take PEM under any name. */
const TYPE_OF_PEM = /\b(?:X509Input|CertificatesInput|GivenKey)\b/
/** Only the SDK makes these objects, so their PEM is canonical. */
const OWN_RESULTS = /^(?:cluster|event|hot|registry|state)$/

const isOurs = ({ declarations = [] }: ts.Symbol): boolean =>
  declarations.some((node) => !node.getSourceFile().fileName.includes('/node_modules/'))

function createFinder(checker: ts.TypeChecker): (call: ts.Type) => string[] {
  const alternativesOf = (given: ts.Type): readonly ts.Type[] => {
    const type = checker.getBaseConstraintOfType(given) ?? given
    const members = type.isUnion() ? type.types : [type]
    return members.flatMap((member) =>
      checker.isArrayType(member) ? checker.getTypeArguments(member as ts.TypeReference) : member,
    )
  }
  const takesText = (type: ts.Type): boolean => alternativesOf(type).some(({ flags }) => flags === ts.TypeFlags.String)

  /** Returns the path of this parameter if it takes PEM, and otherwise those of its fields that do. */
  const pathsIn = (symbol: ts.Symbol, depth: number): string[] => {
    const type = checker.getTypeOfSymbol(symbol)
    const name = symbol.name.startsWith('__') ? 'options' : symbol.name
    const declaredType = (symbol.valueDeclaration as ts.ParameterDeclaration | undefined)?.type?.getText() ?? ''
    if (TYPE_OF_PEM.test(declaredType) || (NAME_OF_PEM.test(name) && takesText(type))) return [name]
    if (depth === 0 || OWN_RESULTS.test(name)) return []
    const fields = alternativesOf(type).flatMap((member) => member.getProperties().filter(isOurs))
    // The field `pem` belongs to a parsed certificate or request.
    const givenFields = fields.filter((field) => field.name !== 'pem')
    return givenFields.flatMap((field) => pathsIn(field, depth - 1)).map((path) => `${name}.${path}`)
  }
  return (call) =>
    call
      .getNonNullableType()
      .getCallSignatures()
      .flatMap(({ parameters }) => parameters.flatMap((parameter) => pathsIn(parameter, 3)))
}

/** Returns each such argument of the SDK's functions and methods, as `CALL: PATH`. */
export function pemParameters(): readonly string[] {
  const files = ENTRY_POINTS.filter(({ source }) => !source.startsWith('manager/')).map(({ source }) =>
    join(ROOT, source),
  )
  const options = { module: ts.ModuleKind.NodeNext, customConditions: ['@leastwise/source'], strict: true, types: [] }
  const program = ts.createProgram(files, options)
  const checker = program.getTypeChecker()
  const pathsOf = createFinder(checker)
  const exported = files
    .flatMap((file) => checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!))
    .map((one) => ((one.flags & ts.SymbolFlags.Alias) === 0 ? one : checker.getAliasedSymbol(one)))
  const found = [...new Set(exported)].flatMap((symbol) => {
    const isType = (symbol.flags & ts.SymbolFlags.Type) !== 0
    const type = isType ? checker.getDeclaredTypeOfSymbol(symbol) : checker.getTypeOfSymbol(symbol)
    // The functions in options are callbacks, which get their PEM from the SDK.
    const methods = symbol.name.endsWith('Options') ? [] : type.getProperties().filter(isOurs)
    const ofMethods = methods.flatMap((method) =>
      pathsOf(checker.getTypeOfSymbol(method)).map((path) => `${symbol.name}.${method.name}: ${path}`),
    )
    return [...pathsOf(type).map((path) => `${symbol.name}: ${path}`), ...ofMethods]
  })
  return [...new Set(found)].toSorted()
}
