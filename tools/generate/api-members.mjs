// Describes the types of a small package, with each member as its source declares it.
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

const print = (node) =>
  oneLine(printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile()))
    .replaceAll(/\b(export|override|async) (?=[\w[*])|readonly (?=\w+(\??:| =))|;(?= \}|$)/g, '')
    .replaceAll('<ArrayBufferLike>', '')

const asCode = (text) => (text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``)

/** The declaration of a member or a type, without its body. */
function headOf(node) {
  if (node.body !== undefined) return print(node).slice(0, -print(node.body).length).trim()
  if (node.members === undefined) return print(node)
  const parameters = node.typeParameters === undefined ? '' : `<${node.typeParameters.map(print).join(', ')}>`
  const parents = (node.heritageClauses ?? []).map((clause) => print(clause).trim())
  return [ts.isClassDeclaration(node) ? 'class' : 'interface', node.name.text + parameters, ...parents].join(' ')
}

/** A list item for each member. The members of an inline type are printed with it, so they need one only for a comment. */
export function listMembers(parent, indent = '') {
  return childrenOf(parent).flatMap((node) => {
    if (!ts.isTypeElement(node) && !ts.isClassElement(node)) return listMembers(node, indent)
    const { description, notes } = readComment({ declarations: [node] })
    const text = [oneLine(description), ...notes].join(' ').trim()
    const below = listMembers(node, `${indent}  `)
    if (ts.isTypeLiteralNode(parent) && text === '' && below.length === 0) return []
    return [`${indent}- ${asCode(headOf(node))}${text && `. ${text}`}`, ...below]
  })
}

/** Our own types that the declarations of a symbol name. */
export function typesUsedBy(symbol, checker) {
  const namesIn = (node) => [
    ...(ts.isTypeReferenceNode(node) ? [node.typeName] : []),
    ...(ts.isExpressionWithTypeArguments(node) ? [node.expression] : []),
    ...childrenOf(node).flatMap(namesIn),
  ]
  const used = symbol.declarations
    .filter((node) => !isHidden(node))
    .flatMap(namesIn)
    .flatMap((name) => checker.getSymbolAtLocation(name) ?? [])
    .map((each) => resolveAlias(each, checker))
  return [...new Set(used)].filter((each) => each !== symbol && isType(each) && isOurs(each))
}

/** The heading begins with "Type", because `OpenCa` and `openCa` would have the same anchor. */
export const anchorOfType = (name) => `#type-${name.toLowerCase()}`

/** Returns the paragraphs of a type's section. `links` leads to the types that it uses. */
export function describeType(name, symbol, links) {
  const declarations = symbol.declarations.filter((node) => !ts.isVariableDeclaration(node))
  const { description, examples, notes } = readComment({ declarations })
  const head = headOf(declarations[0])
  return [
    `### Type \`${name}\``,
    description,
    ...notes,
    !/^interface \w+$/.test(head) && asCode(head),
    ...examples,
    declarations.flatMap((node) => listMembers(node)).join('\n'),
    links,
  ]
}
