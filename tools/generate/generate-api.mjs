// Writes docs/api and docs/manager/api from the doc comments. Each entry point gets a page. So does each function,
// main method and type of the manager and of `leastwise/stores`.
//
//   node tools/generate/generate-api.mjs          write it
//   node tools/generate/generate-api.mjs --check  fail if it is not what would be written
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { ReflectionKind } from 'typedoc'
import { SDK } from '../packages.mjs'
import { MAIN_CALLS } from './api-calls.mjs'
import { entryPointFile, readLowerEntryPoints } from './api-exports.mjs'
import { findHomes } from './api-homes.mjs'
import { membersOf, readEntryPoints } from './api-model.mjs'
import { describeOperations } from './api-operations.mjs'
import { createPageWriter, hasExample } from './api-pages.mjs'
import { SHARED_FILE } from './api-places.mjs'
import { root, table } from './page.mjs'

const SDK_FOLDER = 'docs/api'
const MANAGER_FOLDER = 'docs/manager/api'

const entryPoints = await readEntryPoints()
const exported = new Map(entryPoints.flatMap(({ exports }) => exports.map((each) => [each.name, each])))
const isFunction = ({ kind }) => kind === ReflectionKind.Function

function findMainCall(entry) {
  const [name, path = name] = [entry].flat()
  const [first, member] = path.split('.')
  const owner = exported.get(first)
  const declaration = member === undefined ? owner : owner && membersOf(owner).find((each) => each.name === member)
  if (declaration === undefined) throw new Error(`${path} is not exported; correct tools/generate/api-calls.mjs`)
  if (!hasExample(declaration)) throw new Error(`${path} is a main call; give its doc comment an @example`)
  return { name, declaration }
}

const topics = Object.entries(MAIN_CALLS).map(([title, entries]) => ({ title, calls: entries.map(findMainCall) }))
const methods = topics.flatMap(({ calls }) => calls).filter(({ declaration }) => !isFunction(declaration))
const pages = new Map([
  ...[...exported].map(([name, each]) => [each, `${isFunction(each) ? 'calls' : 'types'}/${name}.md`]),
  ...methods.map(({ name, declaration }) => [declaration, `calls/${name}.md`]),
])

const mainCalls = topics.flatMap(({ calls }) => calls.map(({ declaration }) => declaration))
const requests = describeOperations(exported)
const homeOf = findHomes(mainCalls, pages, requests)
const { lowerEntryPoints, sharedText } = await readLowerEntryPoints()

const stores = entryPoints.find(({ specifier }) => specifier === 'leastwise/stores')
const storePages = stores.exports.map((each) => pages.get(each))
const sdkEntryPoints = [stores, ...lowerEntryPoints.filter(({ specifier }) => SDK.includes(specifier.split('/')[1]))]
const managerEntryPoints = [...entryPoints, ...lowerEntryPoints].filter((each) => !sdkEntryPoints.includes(each))

/** Returns the path in the repository of a page such as `calls/openManager.md`. */
function pathOf(file) {
  if (storePages.includes(file)) return `${SDK_FOLDER}/stores/${basename(file)}`
  const isOfSdk = sdkEntryPoints.some(({ specifier }) => entryPointFile(specifier) === file)
  return `${isOfSdk ? SDK_FOLDER : MANAGER_FOLDER}/${file}`
}

const HEADER = '<!-- npm run generate makes this page from the doc comments. -->'
const files = new Map()
function add(file, write) {
  const text = write(createPageWriter(file, { pages, homeOf, requests, pathOf }))
  files.set(pathOf(file), `${HEADER}\n\n${text}\n`)
}

const listOf = (writer, heading, entries) =>
  table(
    [heading, 'summary'],
    entries.map(({ name, declaration }) => [
      writer.link(name, pages.get(declaration)),
      writer.firstSentence(declaration).replaceAll('|', '\\|'),
    ]),
  )

for (const { name, declaration } of methods) add(pages.get(declaration), (writer) => writer.call(name, declaration))
for (const { specifier, exports } of entryPoints) {
  for (const each of exports)
    add(pages.get(each), (writer) =>
      isFunction(each) ? writer.call(each.name, each, specifier) : writer.type(each, specifier),
    )
  const entries = exports.map((declaration) => ({ name: declaration.name, declaration }))
  const lists = [
    ['Functions', entries.filter(({ declaration }) => isFunction(declaration))],
    ['Types and constants', entries.filter(({ declaration }) => !isFunction(declaration))],
  ].filter(([, found]) => found.length > 0)
  add(entryPointFile(specifier), (writer) =>
    [`# ${specifier}`, ...lists.map(([title, found]) => `## ${title}\n\n${listOf(writer, 'name', found)}`)].join(
      '\n\n',
    ),
  )
}
for (const { specifier, text } of lowerEntryPoints) add(entryPointFile(specifier), () => `# ${specifier}\n\n${text}`)
files.set(`${SDK_FOLDER}/${SHARED_FILE}`, `${HEADER}\n\n# What the four packages share\n\n${sharedText}\n`)

const ofTrust = lowerEntryPoints.filter(({ specifier }) => specifier.split('/')[1] === 'trust')
const fronts = lowerEntryPoints.filter((each) => each.calls.length > 0 && !ofTrust.includes(each))
const parts = lowerEntryPoints.filter(({ specifier }) => specifier.endsWith('/parts'))
const others = sdkEntryPoints.filter((each) => ![...fronts, ...parts, ...ofTrust].includes(each))

const listEntryPoints = (all) =>
  all
    .map(({ specifier, calls = [] }) => {
      const names = calls.map((name) => `\`${name}\``).join(', ')
      return `- [\`${specifier}\`](${entryPointFile(specifier)})${names && `: ${names}`}`
    })
    .join('\n')

files.set(
  `${SDK_FOLDER}/README.md`,
  `${HEADER}

# API

## The four packages

Each package has its pure calls in its main entry point, and its blocks in \`/node\`. These pages have the signature and an example of each call, and each type with its options or methods.

${listEntryPoints(fronts)}

The stores, and the other calls and types that several packages have, are on [one shared page](${SHARED_FILE}).

### Their parts

These go beyond [the pure APIs](../../examples/pure/README.md). The entry points above export the same names, and mark them as deprecated there.

${listEntryPoints(parts)}

## Signed work

With \`trust\`, a worker runs only what its operators have signed, and opens secrets that its server cannot read.

${listEntryPoints(ofTrust)}

## Other entry points

${listEntryPoints(others)}

The ready-made manager has [its own API](../manager/api/README.md).
`,
)

add(
  'README.md',
  (writer) => `# The manager's API

Each main call of the manager has a page with an example, its options and its errors. The pages of [\`Manager\`](types/Manager.md), [\`Agent\`](types/Agent.md) and [\`Node\`](types/Node.md) lead to all other methods. A method of the manager also shows its command, and its request for [\`callManager\`](calls/callManager.md).

\`createConsole\` is on the page of [the console](../operations/console.md).

${topics.map(({ title, calls }) => `## ${title}\n\n${listOf(writer, 'call', calls)}`).join('\n\n')}

## Run an example

The examples are TypeScript, and check their results with \`assert\`. Many of them use an open \`manager\`, \`agent\` or \`node\`. Put these lines before such an example, and run it in an empty directory:

\`\`\`ts
import assert from 'node:assert/strict'
import * as leastwise from 'leastwise'
import { openAgent } from 'leastwise/agent'

const manager = await leastwise.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
const joining = await manager.tokens.create({ role: 'worker' })
const options = { directory: 'worker', managers: [manager.address], token: joining.token }
const agent = await openAgent(options) // or: const node = await leastwise.openNode(options)
\`\`\`

The program ends after \`await agent.close()\` and \`await manager.close()\`.

## Entry points

${listEntryPoints(managerEntryPoints)}`,
)

const pagesIn = (folder) =>
  readdirSync(join(root, folder), { recursive: true })
    .filter((file) => file.endsWith('.md'))
    .map((file) => `${folder}/${file}`)

const folders = [SDK_FOLDER, MANAGER_FOLDER].filter((folder) => existsSync(join(root, folder)))
if (process.argv.includes('--check')) {
  const stored = folders.flatMap(pagesIn)
  const outdated = [...new Set([...files.keys(), ...stored])].filter(
    (path) => !stored.includes(path) || readFileSync(join(root, path), 'utf8') !== files.get(path),
  )
  if (outdated.length === 0) console.log(`${SDK_FOLDER} and ${MANAGER_FOLDER} are current`)
  else {
    console.error(`not current: ${outdated.join(', ')}\nrun: npm run generate`)
    process.exitCode = 1
  }
} else {
  for (const folder of folders) rmSync(join(root, folder), { recursive: true })
  for (const [path, text] of files) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
}
