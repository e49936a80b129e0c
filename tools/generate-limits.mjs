// Writes docs/reference/limits.md from the lines `// Limit (SECTION): WHAT | HOW MUCH | ABOVE IT` before constants, where $ is the constant. With --check it writes nothing and fails when the page is not current.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGES } from './packages.mjs'
import { root, show, table, writePage } from './page.mjs'

const SECTIONS = [
  'Secrets and tasks',
  'Members',
  'Join rules',
  'Certificates',
  'The log',
  'A log of your own',
  'Signed work',
  'Connections to a manager',
  'Forward proxies',
  'Proofs of requests',
  'Audit trail',
  'Console',
]

/** Only an implementer of the protocol needs these limits, so they have a page for contributors. */
const PROTOCOL = 'Node protocol'
/** The same page has the limits of other protocols and of stored formats. */
const FORMATS = 'Formats'

/** The files of each package. */
const packages = PACKAGES.map((name) => {
  const folder = join(root, 'packages', name, 'src')
  const files = readdirSync(folder, { recursive: true }).filter((file) => file.endsWith('.ts'))
  return files.sort().map((file) => readFileSync(join(folder, file), 'utf8'))
})

/**
 * @param expression - Of numbers and of constants of the packages.
 * @param files - Where these are looked for first.
 */
function valueOf(expression, files) {
  const numbers = expression.replaceAll(/[A-Z][A-Z_]+/g, (name) => {
    const declared = new RegExp(`const ${name}(?:: number)? = (.+)`)
    const home = [...files, ...packages.flat()].find((each) => declared.test(each))
    return `(${valueOf(declared.exec(home)[1], [home, ...files])})`
  })
  if (!/^[\d_ */+().-]+$/.test(numbers)) throw new Error(`not a number: ${expression}`)
  return new Function(`return ${numbers}`)()
}

const rows = packages
  .flatMap((files) => files.map((source) => [source, ...files]))
  .flatMap((files) =>
    [
      ...files[0].matchAll(
        /\/\/ Limit \((.+?)\): (.+)\n *(?:export )?(?:const )?(\w+)(?:: number)?(?: =|:) (.+?),?\n/g,
      ),
    ].map(([, section, row, name, expression]) => {
      if (![...SECTIONS, PROTOCOL, FORMATS].includes(section)) throw new Error(`no such section: ${section}`)
      return { section, row: row.includes('$') ? row.replace('$', show(valueOf(expression, files), name)) : row }
    }),
  )
const wordsOf = ([row]) => row.split(' | ')[0].replaceAll('`', '')
const byWords = (left, right) => wordsOf(left).localeCompare(wordsOf(right), 'en')
function tableOf(section) {
  const own = rows.filter((each) => each.section === section).map(({ row }) => [row])
  return table(['what', 'limit', 'above it'], own.sort(byWords))
}
const tables = SECTIONS.map((section) => `## ${section}\n\n${tableOf(section)}`)
const page = `<!-- npm run generate makes this page from the constants in the packages. -->

# Limits

What is within these limits can also be stored, sent and restored. What is above one is refused by the code in the last column, and [errors](errors.md) says what to do then. Protocols and stored formats have [further limits](../contributing/formats/protocol-limits.md).

This page covers the SDK and the ready-made manager. The blocks have no services, containers, operators, join rules, signed work, proofs or console, so those limits do not apply to them.

${tables.join('\n\n')}
`
writePage('docs/reference/limits.md', page)

writePage(
  'docs/contributing/formats/protocol-limits.md',
  `<!-- npm run generate makes this page from the constants in the packages. -->

# Limits of the node protocol

These limits hold for [the node protocol](wire-protocol.md), and for the transports of nodes and operators. The manual has [the numbers of connections](../../reference/limits.md#connections-to-a-manager).

${tableOf(PROTOCOL)}

## Other protocols, and stored formats

${tableOf(FORMATS)}
`,
)
