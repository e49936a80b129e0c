// Reads what each lower package exports, with the first sentence of its doc comment.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { INTERNAL, PACKAGES, TOP } from './packages.mjs'
import { root, show, table } from './page.mjs'

const modules = PACKAGES.filter((name) => name !== TOP && !INTERNAL.includes(name)).flatMap((name) => {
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
  return sentence.replaceAll('|', '\\|').replaceAll(/`[^`]*`|</g, (found) => (found === '<' ? '&lt;' : found))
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

async function readEntryPoint({ title, file }) {
  const values = await import(title.replace('leastwise/', '@leastwise/'))
  const named = (name) =>
    typeof values[name] === 'number' ? `\`${name}\` = ${show(values[name], name)}` : `\`${name}\``
  const symbols = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))
  const described = new Map(symbols.map((symbol) => [symbol.name, describe(symbol)]))
  const first = FIRST[title] ?? []
  const missing = first.filter((name) => !described.has(name))
  if (missing.length > 0) throw new Error(`${title} does not export ${missing.join(', ')}`)
  const leading = first.map((name) => [`**\`${name}\`**`, described.get(name)])
  const rows = [...described]
    .filter(([name]) => !first.includes(name))
    .sort(([left], [right]) => left.localeCompare(right, 'en'))
    .map(([name, text]) => [named(name), text])
  return { specifier: title, first, list: table(['name', 'summary'], [...leading, ...rows]) }
}

/** Returns the most needed names of each entry point, and a table of all its names. */
export const readLowerEntryPoints = async () => await Promise.all(modules.map(readEntryPoint))
