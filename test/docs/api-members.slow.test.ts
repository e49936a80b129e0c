import { join } from 'node:path'
import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { ENTRY_POINTS, ROOT } from '../architecture/repository.ts'
import { pages } from './manual-pages.ts'

const PACKAGES = ['identity', 'raftlog', 'secrets', 'stores', 'tokens', 'trust', 'cluster']

/** The manager's page on events has the fields of these types. */
const EVENTS = ['ManagerEvent', 'NodeEvent']

const entryPoints = ENTRY_POINTS.filter(({ name }) => PACKAGES.includes(name)).map((entryPoint) => ({
  ...entryPoint,
  file: join(ROOT, entryPoint.source),
}))
const program = ts.createProgram(
  entryPoints.map(({ file }) => file),
  { module: ts.ModuleKind.NodeNext, customConditions: ['@leastwise/source'], lib: ['lib.es5.d.ts'], types: [] },
)
const checker = program.getTypeChecker()

/** Leaves only what the layout of a page cannot change. */
const lettersOf = (text: string): string => text.replaceAll(/\]\([^)]*\)|@link|\W/g, '')

function membersOf(exported: ts.Symbol): ts.TypeElement[] {
  const type = checker.getDeclaredTypeOfSymbol(exported)
  return (type.isUnion() ? type.types : [type])
    .flatMap((form) => form.getProperties())
    .flatMap(({ declarations = [] }) => declarations)
    .filter((node) => ts.isTypeElement(node))
    .filter((node) => !node.getSourceFile().isDeclarationFile && ts.isIdentifier(node.name!))
    .filter((node) => !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'hidden'))
}

const commentOf = (node: ts.Node): string =>
  ts.getTextOfJSDocComment(ts.getJSDocCommentsAndTags(node)[0]?.comment) ?? ''

const pageOf = (specifier: string): string =>
  [...pages].find(([page, text]) => page.includes('/api/') && text.includes(`\n# ${specifier}\n`))?.[1] ?? ''

/** The tarball of a small package has only its own pages and the shared page. */
function textFor(name: string): string {
  const pattern = ['stores', 'trust', 'cluster'].includes(name)
    ? /^(manager\/)?docs\/api\//
    : `^docs/api/(${name}|shared)`
  return [...pages].flatMap(([page, text]) => (new RegExp(pattern).test(page) ? text : [])).join('\n')
}

describe.each(entryPoints)('the API of $specifier', ({ name, specifier, file }) => {
  const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!)
  const members = exported.filter((each) => !EVENTS.includes(each.name)).flatMap(membersOf)
  const text = textFor(name)

  it('names each export on its page', () => {
    const page = pageOf(specifier) + pageOf(specifier.replace(/\/parts$/, ''))
    expect(exported).not.toEqual([])
    expect(exported.map((each) => each.name).filter((each) => !page.includes(`\`${each}\``))).toEqual([])
  })

  it('has each option and method', () => {
    const declared = new Set(text.match(/[\w$]+(?=\??[:(<])/g))
    expect(members.map((node) => node.name!.getText()).filter((member) => !declared.has(member))).toEqual([])
  })

  it.skipIf(specifier.endsWith('/parts'))('has the whole comment of each option and method', () => {
    const letters = lettersOf(text)
    expect(members.map(commentOf).filter((comment) => !letters.includes(lettersOf(comment)))).toEqual([])
  })
})
