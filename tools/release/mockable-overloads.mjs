// A mock with the type `typeof call` must fit each overload of that call. So a wider overload would break a mock that
// takes only the released parameters. The parameters of methods are bivariant, so the published declarations take these
// overloads from a method. Their interface has the name of the call, so that a host's own declarations can name it.
import ts from 'typescript'

const isReleased = (overload) => ts.getJSDocTags(overload).some(({ tagName }) => tagName.text === 'hidden')
const startOf = (overload) => overload.getStart(undefined, true)
const commentOf = (overload) => overload.getSourceFile().text.slice(startOf(overload), overload.getStart())

function declareAsMethod(name, overloads) {
  const resultDiffers = ({ type }) => type.getText() !== overloads.at(-1).type.getText()
  // Results are not bivariant. But this type parameter is `any` in a comparison of overloads, and `never` in a call.
  const typeParameters = overloads.some(resultDiffers) ? '<Mock extends never>' : ''
  const methods = overloads.map((overload) => {
    const parameters = overload.parameters.map((one) => one.getText()).join(', ')
    const result = overload.type.getText() + (resultDiffers(overload) ? ' | Mock' : '')
    return `${commentOf(overload)}${name}${typeParameters}(${parameters}): ${result};`
  })
  return [
    `type ${name}Overloads = {`,
    ...methods,
    `}['${name}'];`,
    `export interface ${name} extends ${name}Overloads {}`,
    `${commentOf(overloads[0])}export declare const ${name}: ${name};`,
  ].join('\n')
}

/** Rewrites each function of a declaration file whose last overload has `@hidden`. */
export function withMockableOverloads(text) {
  if (!text.includes('@hidden')) return text
  const { statements } = ts.createSourceFile('file.d.ts', text, ts.ScriptTarget.Latest, true)
  const functions = statements.filter(ts.isFunctionDeclaration)
  return functions.filter(isReleased).reduceRight((result, { name, end }) => {
    const overloads = functions.filter((one) => one.name.text === name.text)
    return result.slice(0, startOf(overloads[0])) + declareAsMethod(name.text, overloads) + result.slice(end)
  }, text)
}
