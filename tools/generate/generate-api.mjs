// Writes one page for each entry point into docs/api and manager/docs/api, with TypeDoc and its Markdown plugin.
//
//   node tools/generate/generate-api.mjs          write them
//   node tools/generate/generate-api.mjs --check  fail if they are not what would be written
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Application, OptionDefaults, TypeScript as ts } from 'typedoc'
import { inPackages, TOP } from '../packages.mjs'
import { root, writePage } from './page.mjs'
import { arrangePages } from './typedoc-pages.mjs'
import { CompactTheme, PageRouter } from './typedoc-theme.mjs'
import { addInnerTypes, keepTypesAsWritten } from './typedoc-types.mjs'

const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const entryPoints = Object.entries(exports)
  .filter(([, target]) => typeof target === 'object')
  .map(([subpath, { '@leastwise/source': source }]) => {
    const isOfSdk = !source.startsWith('./manager/')
    const isParts = subpath.endsWith('/parts') || !(isOfSdk || source.startsWith(`./${inPackages(TOP)}/`))
    return { specifier: `leastwise${subpath.slice(1)}`, isOfSdk, isParts, file: join(root, source) }
  })
// A `{@link}` looks for its name in the first entry point that exports its type.
entryPoints.sort((left, right) => Number(right.isOfSdk) - Number(left.isOfSdk))
const program = ts.createProgram(
  entryPoints.map(({ file }) => file),
  {
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.NodeNext,
    customConditions: ['@leastwise/source'],
    exactOptionalPropertyTypes: true,
    strict: true,
    types: ['node'],
    typeRoots: [join(root, 'node_modules/@types')],
  },
)

/** A list of exports begins with the calls to learn first. */
function listExports(file) {
  const checker = program.getTypeChecker()
  return checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))).map(({ name }) => name)
}

const app = await Application.bootstrapWithPlugins(
  {
    name: 'Leastwise',
    plugin: ['typedoc-plugin-markdown'],
    theme: 'compact',
    router: 'entry-points',
    blockTags: [...OptionDefaults.blockTags, '@generated'],
    disableSources: true,
    excludeExternals: true,
    expandObjects: true,
    expandParameters: true,
    logLevel: 'Warn',
    readme: 'none',
    sort: ['source-order'],
    sortEntryPoints: false,
    validation: { rewrittenLink: false },
  },
  [],
)
app.renderer.defineTheme('compact', CompactTheme)
app.renderer.defineRouter('entry-points', PageRouter)
addInnerTypes(app.converter)
keepTypesAsWritten(app.converter)

const project = app.converter.convert(
  entryPoints.map(({ specifier, file }) => ({
    displayName: specifier,
    program,
    sourceFile: program.getSourceFile(file),
  })),
)
const pages = arrangePages(
  project,
  entryPoints.map((entryPoint) => ({ ...entryPoint, names: listExports(entryPoint.file) })),
)

const output = mkdtempSync(join(tmpdir(), 'leastwise-api-'))
await app.outputs.writeOutput({ name: 'markdown', path: output }, project)
for (const { path } of pages) writePage(path, readFileSync(join(output, path), 'utf8'))
rmSync(output, { recursive: true })
if (app.logger.hasWarnings() || app.logger.hasErrors()) process.exitCode = 1
