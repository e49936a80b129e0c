// Two additions to the way in which TypeDoc reads types.
import { Context, Converter, ReflectionKind, TypeScript as ts } from 'typedoc'

const TYPE_SYMBOL = ts.SymbolFlags.Interface | ts.SymbolFlags.TypeAlias | ts.SymbolFlags.Class
const INNER_MODULE = 'inner types'
/** Users only pass the first two on, and the manager's page on events describes the others. */
const LEFT_OUT = ['Connection', 'SharedLog', 'ManagerAnnouncement', 'NodeAnnouncement']

/** Lets TypeDoc also read the types that an export uses and that are not exported. Many of them hold options. */
export function addInnerTypes(converter) {
  const usedSymbols = new Set()
  const { createSymbolReference } = Context.prototype
  Context.prototype.createSymbolReference = function (symbol, ...rest) {
    usedSymbols.add(symbol)
    return createSymbolReference.call(this, symbol, ...rest)
  }
  function convertUsedTypes(context) {
    context.setActiveProgram(context.programs[0])
    const module = context.createDeclarationReflection(ReflectionKind.Module, undefined, undefined, INNER_MODULE)
    // The set grows during the iteration.
    for (const symbol of usedSymbols) {
      const isOurType = symbol.flags & TYPE_SYMBOL && !symbol.declarations[0].getSourceFile().isDeclarationFile
      if (isOurType && !LEFT_OUT.includes(symbol.name) && !context.getReflectionFromSymbol(symbol))
        converter.convertSymbol(context.withScope(module), symbol)
    }
  }
  converter.on(Converter.EVENT_RESOLVE_BEGIN, convertUsedTypes, Number.MAX_SAFE_INTEGER)
}

/** TypeDoc asks the compiler for most types. That replaces many an alias by its content, and reorders unions. */
export function keepTypesAsWritten(converter) {
  function readType(context, reflection, node) {
    if (reflection.type && node?.type) reflection.type = converter.convertType(context, node.type)
  }
  converter.on(Converter.EVENT_CREATE_DECLARATION, (context, reflection) => {
    if (reflection.kindOf(ReflectionKind.Property | ReflectionKind.Variable) && !reflection.flags.isInherited)
      readType(context, reflection, context.getSymbolFromReflection(reflection)?.declarations?.[0])
  })
  converter.on(Converter.EVENT_CREATE_SIGNATURE, (context, signature, node) => {
    readType(context, signature, node)
    for (const [at, parameter] of (signature.parameters ?? []).entries())
      readType(context, parameter, node?.parameters?.[at])
  })
  // A destructured parameter is named after its type.
  converter.on(Converter.EVENT_END, ({ project }) => {
    for (const parameter of project.getReflectionsByKind(ReflectionKind.Parameter))
      if (parameter.name === '__namedParameters')
        parameter.name = /[A-Z][a-z]+$/.exec(parameter.type.reflection?.name)?.[0].toLowerCase() ?? 'options'
  })
}
