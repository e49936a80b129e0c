// Corrects the types that TypeDoc prints differently from their source.
import {
  ArrayType,
  Converter,
  makeRecursiveVisitor,
  NamedTupleMember,
  OptionalType,
  ReflectionKind,
  RestType,
  TypeScript as ts,
} from 'typedoc'

/** The members of an object type and the parameters of a function type are declarations of their own. */
function listTupleNodes(node) {
  const found = ts.isTupleTypeNode(node) ? [node] : []
  if (!ts.isTypeLiteralNode(node) && !ts.isFunctionTypeNode(node))
    node.forEachChild((child) => void found.push(...listTupleNodes(child)))
  return found
}

function restoreElement(element, node) {
  if (['namedTupleMember', 'optional', 'rest'].includes(element.type)) return element
  const isRest = ts.isRestTypeNode(node) || node.dotDotDotToken !== undefined
  const type = isRest ? new ArrayType(element) : element
  const named = ts.isNamedTupleMember(node)
    ? new NamedTupleMember(node.name.text, node.questionToken !== undefined, type)
    : type
  if (isRest) return new RestType(named)
  return ts.isOptionalTypeNode(node) ? new OptionalType(named) : named
}

/** TypeDoc drops `...`, `?` and the names from the elements of a readonly tuple. */
function restoreTuples(reflection, typeNode) {
  const [nodes, tuples] = [listTupleNodes(typeNode), []]
  if (nodes.length === 0) return
  reflection.type?.visit(makeRecursiveVisitor({ tuple: (tuple) => tuples.push(tuple) }))
  if (tuples.length !== nodes.length)
    throw new Error(`${reflection.getFriendlyFullName()}: TypeDoc has changed its tuples`)
  for (const [at, tuple] of tuples.entries())
    tuple.elements = tuple.elements.map((element, place) => restoreElement(element, nodes[at].elements[place]))
}

const printingRules = makeRecursiveVisitor({
  reference(type) {
    if (type.qualifiedName?.endsWith(`NodeJS.${type.name}`)) type.name = `NodeJS.${type.name}`
    // The source leaves these defaults out.
    if (/^(ArrayBufferLike|typeof IncomingMessage,.*)$/.test(String(type.typeArguments))) type.typeArguments = undefined
  },
  // TypeDoc prints a function type without its type parameters.
  reflection(type) {
    const { children, signatures = [] } = type.declaration
    const print = Object.getPrototypeOf(type).getTypeString
    if (children === undefined && signatures.length === 1)
      type.getTypeString = () => formatTypeParameters(signatures[0]) + print.call(type)
  },
})

/** Constraints are left out, because TypeDoc widens them. */
export const formatTypeParameters = ({ typeParameters = [] }) =>
  typeParameters.length === 0 ? '' : `<${typeParameters.map(({ name }) => name).join(', ')}>`

/** The node in the source of each declaration. An inherited member has the node of the member that it inherits. */
export const sourceNodes = new Map()

/** Call it before the conversion. */
export function keepTypesAsWritten(converter) {
  const sources = new Map()
  converter.on(Converter.EVENT_CREATE_SIGNATURE, (_context, signature, node) => sources.set(signature, node))
  converter.on(Converter.EVENT_END, (context) => {
    for (const reflection of Object.values(context.project.reflections)) {
      const node = sources.get(reflection) ?? context.getSymbolFromReflection(reflection)?.declarations?.[0]
      sourceNodes.set(reflection, node)
      if (reflection.type === undefined) continue
      if (node?.type !== undefined) restoreTuples(reflection, node.type)
      reflection.type.visit(printingRules)
      if (reflection.kind !== ReflectionKind.Parameter) continue
      // A destructured parameter is named after its type. Inside a function type, TypeDoc prints only the name.
      if (reflection.name === '__namedParameters')
        reflection.name = reflection.type.name?.replace(/^./, (first) => first.toLowerCase()) ?? 'options'
      if (reflection.flags.isRest) reflection.name = `...${reflection.name}`
    }
  })
}
