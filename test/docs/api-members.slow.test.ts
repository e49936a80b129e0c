import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import ts from 'typescript'
import { expect, it } from 'vitest'

const ROOT = resolve(import.meta.dirname, '../..')
const PACKAGES = ['identity', 'raftlog', 'secrets', 'tokens', 'trust']

/** These entry points also export each name of the main ones. */
function entryPointsOf(name: string): string[] {
  const file = name === 'trust' ? 'index.ts' : 'parts.ts'
  return [file, `node/${file}`].map((path) => join(ROOT, 'packages', name, 'src', path))
}

const program = ts.createProgram(PACKAGES.flatMap(entryPointsOf), {
  module: ts.ModuleKind.NodeNext,
  customConditions: ['@leastwise/source'],
  lib: ['lib.es5.d.ts'],
  types: [],
})
const checker = program.getTypeChecker()

/** Leaves only what the layout of a page cannot change. */
const lettersOf = (text: string): string => text.replaceAll(/@link|\breadonly\b|ArrayBufferLike|[^\w?]/g, '')

function membersOf(exported: ts.Symbol): ts.Declaration[] {
  const type = checker.getDeclaredTypeOfSymbol(exported)
  return (type.isUnion() ? type.types : [type])
    .flatMap((form) => form.getProperties())
    .flatMap(({ declarations = [] }) => declarations)
    .filter((node) => ts.isTypeElement(node) && !ts.isAccessor(node) && !node.getSourceFile().isDeclarationFile)
    .filter((node) => !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'hidden'))
}

it.each(PACKAGES)(
  'the API pages of %s have each member of each interface and type alias, with its type and comment',
  (name) => {
    const pages = readdirSync(join(ROOT, 'docs/api'))
      .filter((page) => page.startsWith(name) || page === 'shared.md')
      .map((page) => lettersOf(readFileSync(join(ROOT, 'docs/api', page), 'utf8')))
    const members = entryPointsOf(name)
      .flatMap((file) => checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!))
      .flatMap(membersOf)
      .map((node) => {
        const comment = ts.getTextOfJSDocComment(ts.getJSDocCommentsAndTags(node)[0]?.comment) ?? ''
        return `${node.getText().replaceAll(/\/\*\*.*?\*\/|\/\/[^\n]*/gs, '')} ${comment}`
      })
    expect(members.length).toBeGreaterThan(100)
    expect(members.filter((member) => !pages.some((page) => page.includes(lettersOf(member))))).toEqual([])
  },
)

it('shows only the first signature of a call', () => {
  const page = readFileSync(join(ROOT, 'docs/api/identity-node.md'), 'utf8')
  expect(page.match(/^open(Ca|Identity)\b.*/gm)).toEqual([
    'openCa(options: OpenCaOptions): Promise<OpenCa>',
    'openIdentity(options): Promise<OpenIdentity>',
  ])
})
