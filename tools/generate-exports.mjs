// Writes docs/reference/exports.md: what each package exports, with the first sentence of its doc comment. With --check it writes nothing and fails when the page is not current.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { INTERNAL, PACKAGES, TOP } from './packages.mjs'
import { root, show, table, writePage } from './page.mjs'

const modules = PACKAGES.filter((name) => name !== TOP && !INTERNAL.includes(name)) // docs/api has the top package
  .flatMap((name) => {
    const { exports } = JSON.parse(readFileSync(join(root, 'packages', name, 'package.json'), 'utf8'))
    return Object.entries(exports)
      .filter(([, target]) => typeof target === 'object')
      .map(([entry, target]) => ({
        title: `leastwise/${join(name, entry)}`,
        file: join(root, 'packages', name, target['@leastwise/source']),
      }))
  })

const program = ts.createProgram(
  modules.map(({ file }) => file),
  {
    ...{ target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.NodeNext, customConditions: ['@leastwise/source'] },
    ...{ allowImportingTsExtensions: true, noEmit: true, skipLibCheck: true, types: ['node'] },
  },
)
const checker = program.getTypeChecker()

function describe(symbol) {
  const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
  const text = ts
    .displayPartsToString(target.getDocumentationComment(checker))
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/\{@link ([^}]*?) *\}/g, '`$1`')
  const [sentence] = /^.*?[.](?= [A-Z`-]|$)/.exec(text) ?? [text]
  return sentence.replaceAll('|', '\\|').replaceAll('<', '&lt;')
}

/** The names that most users need, by entry point. They come first, in this order. */
const FIRST = {
  'leastwise/identity/node': ['openCa', 'openIdentity'],
  'leastwise/tokens/node': ['openJoinTokens', 'generateUnlockKey'],
  'leastwise/raftlog/node': ['openJournal', 'openRaftStorage', 'generateUnlockKey', 'encodeEvent', 'decodeEvent'],
  'leastwise/secrets/node': ['placeSecrets'],
  'leastwise/secrets': [
    'secretCatalogue',
    'assignmentsOf',
    'completeSet',
    'encodeAssignmentSet',
    'decodeAssignmentSet',
    'createHold',
  ],
}

const sections = []
const firstRows = new Map()
for (const { title, file } of modules) {
  const values = await import(title.replace('leastwise/', '@leastwise/'))
  const named = (name) =>
    typeof values[name] === 'number' ? `\`${name}\` = ${show(values[name], name)}` : `\`${name}\``
  const symbols = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))
  const described = new Map(symbols.map((symbol) => [symbol.name, describe(symbol)]))
  const first = FIRST[title] ?? []
  const missing = first.filter((name) => !described.has(name))
  if (missing.length > 0) throw new Error(`${title} does not export ${missing.join(', ')}`)
  const leading = first.map((name) => [`**\`${name}\`**`, described.get(name)])
  firstRows.set(
    title,
    first.map((name) => [`\`${name}\``, `\`${title}\``, described.get(name)]),
  )
  const rows = [...described]
    .filter(([name]) => !first.includes(name))
    .sort(([left], [right]) => left.localeCompare(right, 'en'))
    .map(([name, text]) => [named(name), text])
  sections.push(`## ${title}\n\n${table(['name', 'what it is'], [...leading, ...rows])}`)
}

writePage(
  'docs/reference/exports.md',
  `<!-- npm run generate makes this page from the doc comments. -->

# Exports of the packages

This page lists the names of the lower packages. The [API](../api/README.md) describes \`leastwise\` itself.

## The names that most programs need

Each of [the building blocks](../README.md#the-building-blocks) has a page of its own.

${table(
  ['name', 'import from', 'what it is'],
  Object.keys(FIRST).flatMap((title) => firstRows.get(title)),
)}

${sections.join('\n\n')}
`,
)
