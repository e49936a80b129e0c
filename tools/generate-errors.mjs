// Writes docs/reference/errors.md from the comments of the error codes. With --check it writes nothing and fails when the page is not current.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGES, ROLES, TOP } from './packages.mjs'
import { root, table, writePage } from './page.mjs'

const INTRO = `<!-- npm run generate makes this page from packages/*/src/errors.ts. -->

# Errors

Every refusal has a \`code\`. The command prints it in front of the message:

\`\`\`
leastwise: MANAGER_NOT_RUNNING: no manager runs in manager; start it, or name its directory with --data
\`\`\`

- In a program, decide on \`error.code\`, not on the message or by \`instanceof\`. Codes are never renamed. Messages may change.
- No error holds a secret, a token, a key, or the text that was refused.
- A refusal changes nothing, unless its row says so.
- A mistake in the program itself, such as an argument of the wrong type, is a \`TypeError\` or a \`RangeError\` without a code.
- With \`--json\` the command prints \`{"error":{"code","message"}}\`. It ends with 1 after a refusal, and with 2 if the command line is wrong.

\`leastwise\` passes on the codes of all packages. [Limits](limits.md) lists how much of each thing is taken.
`

/** A code with its meaning, its likely cause if the meaning leaves that open, and its remedy. */
const ROW = /^ {2}\/\/ (.+?)(?: Cause: (.+))? Remedy: (.+)\n {2}'(\w+)',$/gm

const names = PACKAGES.filter((name) => existsSync(join(root, 'packages', name, 'src/errors.ts')))

/** The first section with each row. A later section names the code, and links to that section. */
const sectionOfRow = new Map()

function describeCodes(section, rows) {
  const shared = new Map()
  for (const row of rows) {
    const first = sectionOfRow.get(row.join()) ?? section
    sectionOfRow.set(row.join(), first)
    shared.set(first, [...(shared.get(first) ?? []), row])
  }
  const links = [...shared]
    .filter(([first]) => first !== section)
    .map(([first, same]) => `As in [${first}](#${first}): ${same.map(([code]) => code).join(', ')}.`)
  return [table(['code', 'meaning and likely cause', 'what to do'], shared.get(section)), ...links].join('\n\n')
}

const sections = names.map((name) => {
  const source = readFileSync(join(root, 'packages', name, 'src/errors.ts'), 'utf8')
  const [, list, codes] = /export const (\w+_ERROR_CODES) = \[\n(.*?)\] as const/s.exec(source)
  const rows = [...codes.replaceAll(/(?<=^ {2}\/\/.*)\n {2}\/\//gm, '').matchAll(ROW)].map(
    ([, meaning, cause, remedy, code]) => [
      `\`${code}\``,
      ...[cause === undefined ? meaning : `${meaning} ${cause}`, remedy].map((text) => text.replaceAll('|', '\\|')),
    ],
  )
  if (rows.length !== codes.match(/^ {2}'/gm).length)
    throw new Error(`${name}: give each error code a comment, "Meaning. [Cause: …] Remedy: …"`)
  const [, thrown] = /export class (\w+)/.exec(source)
  // A comment `// Note: …` at the start of a line is printed above the table.
  const note = /^\/\/ Note: (.*(?:\n\/\/.*)*)/m.exec(source)?.[1].replaceAll('\n//', '').concat('\n\n') ?? ''
  const section = ROLES.includes(name) ? TOP : name
  return `## ${section}\n\n${note}\`${thrown}\`, all in \`${list}\`:\n\n${describeCodes(section, rows)}\n`
})

writePage('docs/reference/errors.md', [INTRO, ...sections].join('\n'))
