// Writes docs/api: what `leastwise` exports, from the doc comments.
//
//   node tools/generate-api.mjs          write it
//   node tools/generate-api.mjs --check  fail if it is not what would be written
import { existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Application } from 'typedoc'

const root = resolve(import.meta.dirname, '..')
const PAGES = 'docs/api'
const source = join(root, 'packages/cluster')
const { exports } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'))
const entryPoints = Object.values(exports).flatMap((target) =>
  typeof target === 'string' ? [] : [join(source, target['@leastwise/source'])],
)

/** What is behind types that are exported, and in docs/reference/events.md. */
const INNER = [
  ...[
    'WithTimestamp',
    'CommandOf',
    'Connection',
    'EvictionAnswer',
    'GrpcCall',
    'GrpcServer',
    'GrpcServerModule',
    'ManagerAnnouncement',
    'MissedEventsNotice',
    'NodeAnnouncement',
    'OperatorTlsIdentity',
    'UndiciModule',
  ],
  ...['ExternalRootKeyLocation', 'SharedLog'],
]

const [FORMER, MAIN] = ['index.md', 'leastwise.md']

async function generate(out) {
  const app = await Application.bootstrapWithPlugins({
    plugin: ['typedoc-plugin-markdown'],
    tsconfig: join(source, 'tsconfig.json'),
    ...{
      name: 'API',
      entryPoints,
      out,
      logLevel: 'Warn',
      readme: 'none',
      router: 'module',
      intentionallyNotExported: INNER,
    },
    ...{ excludeExternals: true, disableSources: true, skipErrorChecking: true, treatWarningsAsErrors: true },
    ...{ hideBreadcrumbs: true, hidePageHeader: true, useCodeBlocks: true, expandObjects: false },
    ...{ parametersFormat: 'table', interfacePropertiesFormat: 'table', typeDeclarationFormat: 'table' },
  })
  const project = await app.convert()
  if (project === undefined) throw new Error('the sources do not compile')
  app.validate(project)
  await app.generateOutputs(project)
  if (app.logger.hasWarnings() || app.logger.hasErrors()) throw new Error('see above')
  renameSync(join(out, FORMER), join(out, MAIN))
  // Each by the name that one imports.
  const importedAs = (name) => (name === 'index' ? 'leastwise' : `leastwise/${name}`)
  for (const name of readdirSync(out)) {
    const text = readFileSync(join(out, name), 'utf8')
    const named = name === 'README.md' ? text : text.replace(/^# (.*)/, (_, title) => `# ${importedAs(title)}`)
    const linked = named.replaceAll(/^- \[(.*?)\]/gm, (all, title) =>
      name === 'README.md' ? `- [${importedAs(title)}]` : all,
    )
    writeFileSync(join(out, name), linked.replaceAll(`(${FORMER}`, `(${MAIN}`))
  }
}

const contentOf = (directory) =>
  existsSync(directory) ? readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]) : []

if (process.argv.includes('--check')) {
  const fresh = mkdtempSync(join(tmpdir(), 'api-'))
  try {
    await generate(fresh)
    if (JSON.stringify(contentOf(fresh)) === JSON.stringify(contentOf(join(root, PAGES))))
      console.log(`${PAGES} is current`)
    else {
      console.error(`not current: ${PAGES}\nrun: npm run generate`)
      process.exitCode = 1
    }
  } finally {
    rmSync(fresh, { recursive: true, force: true })
  }
} else await generate(join(root, PAGES))
