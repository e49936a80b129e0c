// Writes one page for each entry point into docs/api and docs/manager/api, with TypeDoc and its Markdown plugin.
//
//   node tools/generate/generate-api.mjs          write them
//   node tools/generate/generate-api.mjs --check  fail if they are not what would be written
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Application, OptionDefaults, TypeScript as ts } from 'typedoc'
import { INTERNAL, inPackages, PACKAGES, SDK, TOP } from '../packages.mjs'
import { root, writePage } from './page.mjs'
import { arrangePages } from './typedoc-pages.mjs'
import { CompactTheme, PageRouter } from './typedoc-theme.mjs'
import { addInnerTypes, keepTypesAsWritten } from './typedoc-types.mjs'

function listEntryPoints(packageName) {
  const folder = join(root, inPackages(packageName))
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  return Object.entries(exports)
    .filter(([subpath, target]) => typeof target === 'object' && !subpath.endsWith('/internal'))
    .map(([subpath, target]) => {
      const specifier = `${packageName === TOP ? 'leastwise' : `leastwise/${packageName}`}${subpath.slice(1)}`
      const isOfSdk = SDK.includes(packageName) || specifier === 'leastwise/stores'
      const isParts = specifier.endsWith('/parts') || !(isOfSdk || packageName === TOP)
      return { specifier, isOfSdk, isParts, file: join(folder, target['@leastwise/source']) }
    })
}

const entryPoints = PACKAGES.filter((name) => !INTERNAL.includes(name)).flatMap(listEntryPoints)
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

/** The order of an `index.ts` begins with the calls to learn first. */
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
