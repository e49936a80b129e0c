// Describes the types of a package of the SDK, with each member as its source declares it.
import ts from 'typescript'
import { oneLine, readComment } from './api-comments.mjs'

const printer = ts.createPrinter({ removeComments: true })

export const isType = ({ flags }) =>
  (flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.TypeAlias | ts.SymbolFlags.Class)) !== 0

export const resolveAlias = (symbol, checker) =>
  symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol

const isOurs = ({ declarations }) => !declarations[0].getSourceFile().isDeclarationFile

const isHidden = (node) =>
  ts.isClassStaticBlockDeclaration(node) ||
  (node.name !== undefined && ts.isPrivateIdentifier(node.name)) ||
  (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private) !== 0 ||
  ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'hidden')

/** The nodes directly below a declaration, without its implementation. */
function childrenOf(node) {
  const children = []
  node.forEachChild((child) => {
    const isCode = child === node.body || (child === node.initializer && !ts.isArrowFunction(child))
    if (!isCode && !isHidden(child)) children.push(child)
  })
  return children
}

export const print = (node) =>
  oneLine(printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile()))
    .replaceAll(/\b(export|override|async) (?=[\w[*])|readonly (?=\w+(\??:| =))|;(?= \}|$)/g, '')
    .replaceAll('<ArrayBufferLike>', '')

export const asCode = (text) => (text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``)

/** The declaration of a member or a type, without its body. */
function headOf(node) {
  if (node.body !== undefined) return print(node).slice(0, -print(node.body).length).trim()
  if (node.members === undefined) return print(node)
  const parameters = node.typeParameters === undefined ? '' : `<${node.typeParameters.map(print).join(', ')}>`
  const parents = (node.heritageClauses ?? []).map((clause) => print(clause).trim())
  return [ts.isClassDeclaration(node) ? 'class' : 'interface', node.name.text + parameters, ...parents].join(' ')
}

/** A list item for each member. The members of an inline type are printed with it, so they need one only for a comment. */
export function listMembers(parent, indent = '', leftOut = []) {
  return childrenOf(parent).flatMap((node) => {
    if (leftOut.includes(node)) return []
    if (!ts.isTypeElement(node) && !ts.isClassElement(node)) return listMembers(node, indent)
    const { description, notes } = readComment({ declarations: [node] })
    const text = [oneLine(description), ...notes].join(' ').trim()
    const below = listMembers(node, `${indent}  `)
    if (ts.isTypeLiteralNode(parent) && text === '' && below.length === 0) return []
    return [`${indent}- ${asCode(headOf(node))}${text && `. ${text}`}`, ...below]
  })
}

/** A call shows only its first signature. Most later ones exist for programs that were written for an earlier release. */
export function shownDeclarations({ declarations }) {
  const visible = declarations.filter((node) => !isHidden(node))
  const firstSignature = visible.find(ts.isFunctionDeclaration)
  return visible.filter((node) => !ts.isFunctionDeclaration(node) || node === firstSignature)
}

/** These inner types exist only for the compiler. The table of options says what they allow, so they get no section. */
export const COMPILER_TYPES = [
  'AnyIdentityOptions',
  'AtUrl',
  'FetchedToken',
  'UncheckedRequest',
  'WithUncheckedResults',
]

/** Our own types that the declarations of a symbol name. A type for the compiler stands for those that it names. */
export function typesUsedBy(symbol, checker) {
  const namesIn = (node) => [
    ...(ts.isTypeReferenceNode(node) ? [node.typeName] : []),
    ...(ts.isExpressionWithTypeArguments(node) ? [node.expression] : []),
    ...childrenOf(node).flatMap(namesIn),
  ]
  const used = shownDeclarations(symbol)
    .flatMap(namesIn)
    .flatMap((name) => checker.getSymbolAtLocation(name) ?? [])
    .map((each) => resolveAlias(each, checker))
    .flatMap((each) => (COMPILER_TYPES.includes(each.name) ? typesUsedBy(each, checker) : each))
  return [...new Set(used)].filter((each) => each !== symbol && isType(each) && isOurs(each))
}

/** The heading begins with "Type", because `OpenCa` and `openCa` would have the same anchor. */
export const anchorOfType = (name) => `#type-${name.toLowerCase()}`

/** The functions in these types are callbacks, which the reader writes and does not call. */
const TYPES_OF_OPTIONS = /(Options|Parts|Rules)$|^(ImageSearch|TagSigning|Versioned)$/

function methodsOf(declaration, checker) {
  if (TYPES_OF_OPTIONS.test(declaration.name.text)) return []
  const isCallable = (node) =>
    checker.getNonNullableType(checker.getTypeAtLocation(node)).getCallSignatures().length > 0
  const members = childrenOf(declaration).filter((node) => ts.isTypeElement(node) || ts.isClassElement(node))
  return members.filter((node) => node.name !== undefined && ts.isIdentifier(node.name) && isCallable(node))
}

function describeMethod(node, receivers) {
  const { description, examples, notes } = readComment({ declarations: [node] })
  const names = receivers.map((receiver) => `\`${receiver}.${node.name.text}\``)
  return [
    `#### ${names.join(', ')}`,
    `\`\`\`ts\n${headOf(node)}\n\`\`\``,
    description,
    ...examples,
    [...notes.map((note) => `- ${note}`), ...listMembers(node)].join('\n'),
  ]
}

/**
 * Returns the paragraphs of a type's section. Each method gets a heading, and each other member a list item.
 *
 * @param links - Leads to the types that it uses.
 * @param origin - Names the entry points that export it, if its page does not.
 * @param receivers - The names before the dot in the heading of a method.
 */
export function describeType(name, symbol, checker, { links, origin, receivers }) {
  const declarations = symbol.declarations.filter((node) => !ts.isVariableDeclaration(node))
  const { description, examples, notes } = readComment({ declarations })
  const head = headOf(declarations[0])
  const methods = declarations.flatMap((node) => methodsOf(node, checker))
  return [
    `### Type \`${name}\``,
    description,
    origin,
    ...notes,
    !/^interface \w+$/.test(head) && asCode(head),
    ...examples,
    declarations.flatMap((node) => listMembers(node, '', methods)).join('\n'),
    links,
    ...methods.flatMap((node) => describeMethod(node, receivers)),
  ]
}
