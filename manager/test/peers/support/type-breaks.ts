// Compares the declarations of two packages. The compiler's own assignability cannot do that: it refuses each brand of
// another copy, and accepts a removed option or a narrower parameter of a method.
import ts from 'typescript'

/** A program gives a value to the package, or gets one from it. */
type Flow = 'gives' | 'gets'
type Break = string | undefined

const { TypeFlags, SymbolFlags, SignatureKind } = ts
const OPPOSITE = { gives: 'gets', gets: 'gives' } as const

const membersOf = (type: ts.Type): readonly ts.Type[] => (type.isUnion() ? type.types : [type])
const isObject = (type: ts.Type): boolean =>
  type.isIntersection() ? type.types.every(isObject) : (type.flags & TypeFlags.Object) !== 0
const isOptional = (symbol: ts.Symbol): boolean => (symbol.flags & SymbolFlags.Optional) !== 0
/** The name of a symbol key or a private field has a number that differs between the packages. */
const nameOf = ({ escapedName }: ts.Symbol): string => String(escapedName).replace(/@\d+$|^__#\d+@/, '')
const byName = (symbols: readonly ts.Symbol[]) => new Map(symbols.map((symbol) => [nameOf(symbol), symbol]))
const within = (place: string, found: Break): Break => (found === undefined ? found : `${place}${found}`)

function firstBreak<T>(items: Iterable<T>, check: (item: T, at: number) => Break): Break {
  return [...items].reduce<Break>((found, item, at) => found ?? check(item, at), undefined)
}

/** Returns the break of the first candidate, unless any candidate fits. */
const unlessOneFits = <T>(candidates: readonly T[], check: (item: T) => Break): Break =>
  candidates.length === 0
    ? ' is gone'
    : candidates.every((item) => check(item) !== undefined)
      ? check(candidates[0]!)
      : undefined

function createComparison(checker: ts.TypeChecker) {
  const known = { gives: new Map<ts.Type, Map<ts.Type, Break>>(), gets: new Map<ts.Type, Map<ts.Type, Break>>() }
  const text = (type: ts.Type): string =>
    checker.typeToString(type, undefined, ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope)
  const differs = (was: ts.Type, is: ts.Type): string => ` was ${text(was)}, and is ${text(is)}`

  function compare(was: ts.Type, is: ts.Type, flow: Flow): Break {
    if (was === is) return undefined
    const results = known[flow].get(was) ?? new Map<ts.Type, Break>()
    known[flow].set(was, results)
    // A recursive type fits itself while it is compared.
    if (!results.has(is)) results.set(is, undefined).set(is, compareOnce(was, is, flow))
    return results.get(is)
  }

  function compareOnce(was: ts.Type, is: ts.Type, flow: Flow): Break {
    if (was.isUnion() || is.isUnion()) return compareUnions(was, is, flow)
    if (isObject(was) && isObject(is)) return compareObjects(was, is, flow)
    if (was.isTypeParameter() && is.isTypeParameter()) {
      const [former, present] = [was, is].map((type) => type.getConstraint() ?? checker.getUnknownType())
      return compare(former!, present!, 'gives')
    }
    const fits = flow === 'gives' ? checker.isTypeAssignableTo(was, is) : checker.isTypeAssignableTo(is, was)
    return fits || text(was) === text(is) ? undefined : differs(was, is)
  }

  /** Each former member must stay. A result may get more codes and kinds of events, but no `null`, for example. */
  function compareUnions(was: ts.Type, is: ts.Type, flow: Flow): Break {
    const kindOf = (type: ts.Type): number => (isObject(type) ? TypeFlags.Object : type.flags)
    const kinds = new Set(membersOf(was).map(kindOf))
    const isKnown = (type: ts.Type): boolean => kinds.has(kindOf(type)) || checker.isTypeAssignableTo(type, was)
    if (flow === 'gets' && !membersOf(is).every(isKnown)) return differs(was, is)
    return firstBreak(membersOf(was), (former) => {
      const isAbsence = flow === 'gets' && (former.flags & (TypeFlags.Null | TypeFlags.Undefined)) !== 0
      if (isAbsence || membersOf(is).includes(former)) return undefined
      const namesake = membersOf(is).filter((type) => text(type) === text(former))
      const found = unlessOneFits([...namesake, ...membersOf(is)], (type) => compare(former, type, flow))
      return found === undefined || namesake.length > 0 ? found : ` has lost ${text(former)}`
    })
  }

  function compareObjects(was: ts.Type, is: ts.Type, flow: Flow): Break {
    const [former, present] = [was, is] as [ts.TypeReference, ts.TypeReference]
    // Both are a promise, an array or another generic type of the platform.
    if (
      former.objectFlags & ts.ObjectFlags.Reference &&
      former.target === present.target &&
      former.target.typeParameters
    )
      return firstBreak(former.target.typeParameters, (_, at) =>
        compare(checker.getTypeArguments(former)[at]!, checker.getTypeArguments(present)[at]!, flow),
      )
    // A constant list, such as the error codes, may grow at any position.
    if (flow === 'gets' && checker.isTupleType(was) && checker.isTupleType(is))
      return compare(was.getNumberIndexType()!, is.getNumberIndexType()!, flow)
    const [had, has] = [byName(was.getProperties()), byName(is.getProperties())]
    return (
      firstBreak(had, ([name, symbol]) => within(`.${name}`, compareProperties(symbol, has.get(name), flow))) ??
      firstBreak(has, ([name, symbol]) =>
        flow === 'gives' && !had.has(name) && !isOptional(symbol) ? `.${name} is new and required` : undefined,
      ) ??
      firstBreak(checker.getIndexInfosOfType(was), ({ type }) =>
        within(
          '[]',
          unlessOneFits(checker.getIndexInfosOfType(is), (index) => compare(type, index.type, flow)),
        ),
      ) ??
      firstBreak([SignatureKind.Call, SignatureKind.Construct], (kind) =>
        firstBreak(checker.getSignaturesOfType(was, kind), (call) =>
          unlessOneFits(checker.getSignaturesOfType(is, kind), (other) => compareCalls(call, other, flow)),
        ),
      )
    )
  }

  function compareProperties(was: ts.Symbol, is: ts.Symbol | undefined, flow: Flow): Break {
    if (is === undefined) return ' is gone'
    if (flow === 'gives' && isOptional(was) && !isOptional(is)) return ' is required'
    return compare(checker.getTypeOfSymbol(was), checker.getTypeOfSymbol(is), flow)
  }

  function compareCalls(was: ts.Signature, is: ts.Signature, flow: Flow): Break {
    const needs = ({ parameters }: ts.Signature): number =>
      parameters
        .map(({ valueDeclaration }) => valueDeclaration as ts.ParameterDeclaration | undefined)
        .filter((node) => !node?.questionToken && !node?.dotDotDotToken).length
    if (flow === 'gets' && needs(is) > needs(was)) return ' needs more arguments'
    const hadNoResult = flow === 'gets' && (was.getReturnType().flags & TypeFlags.Void) !== 0
    return (
      firstBreak(was.parameters, (symbol, at) =>
        within(`(${symbol.name})`, compareProperties(symbol, is.parameters[at], OPPOSITE[flow])),
      ) ?? (hadNoResult ? undefined : within('()', compare(was.getReturnType(), is.getReturnType(), flow)))
    )
  }

  return compare
}

/** Takes the former and the present declaration file of each entry point. Returns a line for each broken export. */
export function findTypeBreaks(entries: Readonly<Record<string, readonly [string, string]>>): readonly string[] {
  const program = ts.createProgram(Object.values(entries).flat(), {
    strict: true,
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ESNext,
    types: ['node'],
  })
  const checker = program.getTypeChecker()
  const compare = createComparison(checker)
  const exportsOf = (file: string) =>
    byName(checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!))
  const resolved = (symbol: ts.Symbol) => (symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol)
  // A constant may get another value.
  const valueOf = (symbol: ts.Symbol) => checker.getBaseTypeOfLiteralType(checker.getTypeOfSymbol(symbol))

  function compareExports(was: ts.Symbol, is: ts.Symbol): Break {
    if ([SymbolFlags.Value, SymbolFlags.Type].some((kind) => (was.flags & kind) !== 0 && (is.flags & kind) === 0))
      return ' is gone'
    // The calls that use a type say in which direction it flows. By itself, it must fit in one of them.
    const asType = (flow: Flow) =>
      compare(checker.getDeclaredTypeOfSymbol(was), checker.getDeclaredTypeOfSymbol(is), flow)
    return (
      (was.flags & SymbolFlags.Value ? compare(valueOf(was), valueOf(is), 'gets') : undefined) ??
      (was.flags & SymbolFlags.Type && asType('gives') !== undefined ? asType('gets') : undefined)
    )
  }

  return Object.entries(entries).flatMap(([entry, [former, present]]) => {
    const has = exportsOf(present)
    return [...exportsOf(former)].flatMap(([name, was]) => {
      const is = has.get(name)
      return (
        within(`${entry}: ${name}`, is === undefined ? ' is gone' : compareExports(resolved(was), resolved(is))) ?? []
      )
    })
  })
}
