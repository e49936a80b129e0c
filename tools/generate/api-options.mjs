// Writes the table of a call's options, with the type and the meaning of each.
import ts from 'typescript'
import { oneLine, readComment } from './api-comments.mjs'
import { asCode, print, resolveAlias } from './api-members.mjs'
import { table } from './page.mjs'

/** A longer type would crowd out the meaning. The section of the options' type has it in full. */
const MAX_TYPE_LENGTH = 48
const UNDEFINED_OF_OPTIONAL_FIELD = /(?<=\?: \w+) \| undefined/g

const typeNodeOf = ({ declarations }) => declarations.findLast(({ type }) => type.getText() !== 'any').type

/** Splits a union, and leaves out `undefined`. `Options['token']` only repeats the type of another form. */
function alternativesOf(node) {
  if (ts.isParenthesizedTypeNode(node)) return alternativesOf(node.type)
  if (ts.isUnionTypeNode(node)) return node.types.flatMap(alternativesOf)
  if (ts.isIndexedAccessTypeNode(node) || node.kind === ts.SyntaxKind.UndefinedKeyword) return []
  return [node]
}

/** Returns the reference to `Ca` in `Ca`, `readonly Ca[]` and `Omit<Ca, 'renew'>`. */
function mainReferenceOf(node) {
  if (ts.isTypeOperatorNode(node)) return mainReferenceOf(node.type)
  if (ts.isArrayTypeNode(node)) return mainReferenceOf(node.elementType)
  if (ts.isIntersectionTypeNode(node)) return mainReferenceOf(node.types[0])
  if (!ts.isTypeReferenceNode(node)) return undefined
  const isSubset = ['Omit', 'Pick'].includes(node.typeName.getText())
  return isSubset ? mainReferenceOf(node.typeArguments[0]) : node
}

function shortTextOf(node) {
  const text = print(node).replaceAll('readonly ', '').replaceAll(UNDEFINED_OF_OPTIONAL_FIELD, '')
  if (text.length <= MAX_TYPE_LENGTH) return text
  if (ts.isFunctionTypeNode(node)) return 'function'
  return mainReferenceOf(node)?.typeName.getText() ?? 'object'
}

function describeAlternative(node, checker, hrefOf) {
  const code = asCode(shortTextOf(node))
  const reference = mainReferenceOf(node)
  if (reference === undefined) return code
  const href = hrefOf(resolveAlias(checker.getSymbolAtLocation(reference.typeName), checker))
  return href === undefined ? code : `[${code}](${href})`
}

/** The compiler names a key that is a symbol `__@NAME@ID`. */
const nameOf = ({ name }) => name.replace(/^__@(\w+)@\d+$/, '[$1]')

/**
 * Lists the options of all forms of a call's last parameter. An option is required if each form needs it. Its meaning
 * joins the comments of all forms.
 *
 * @param hrefOf - Returns the link to the section of a type, if it has one.
 */
export function describeOptions(symbol, checker, hrefOf) {
  const { parameters } = checker.getTypeOfSymbol(symbol).getCallSignatures()[0]
  const type = checker.getNonNullableType(checker.getTypeOfSymbol(parameters.at(-1)))
  const forms = type.isUnion() ? type.types : [type]
  const names = new Set(forms.flatMap((form) => form.getProperties().map(nameOf)))
  const rows = [...names].sort().map((name) => {
    const uses = forms.map((form) => form.getProperties().find((each) => nameOf(each) === name))
    const isRequired = uses.every((use) => use && !(use.flags & ts.SymbolFlags.Optional))
    const allowedUses = uses.filter((use) => use !== undefined && typeNodeOf(use).getText() !== 'never')
    const alternatives = allowedUses.flatMap((use) => alternativesOf(typeNodeOf(use)))
    const types = new Set(alternatives.map((node) => describeAlternative(node, checker, hrefOf)))
    const comments = new Set(allowedUses.map((use) => oneLine(readComment(use).description)))
    const cells = [`\`${name}\`${isRequired ? ' (required)' : ''}`, [...types].join(' or '), [...comments].join(' ')]
    return cells.map((cell) => cell.replaceAll('|', '\\|'))
  })
  return table(['option', 'type', 'meaning'], rows)
}
