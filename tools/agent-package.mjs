// The files of the tarball `@leastwise/agent`. It has the entry point `leastwise/agent`, and no dependency. The workspace
// of the same name holds only a part of its sources.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { librariesOfAgent } from './bundle.mjs'
import { bundleTypes } from './bundle-types.mjs'

const read = (...path) => readFileSync(join(...path), 'utf8')

const README = `# @leastwise/agent

The agent of Leastwise, as one package without dependencies. An agent joins a cluster, proves its requests, and reads the secrets that are granted to it.

\`\`\`js
import { openAgent } from '@leastwise/agent'

const managers = ['https://app.example/leastwise']
const agent = await openAgent({ directory: 'agent', managers, token: process.env.JOIN_TOKEN })
await agent.http.fetch('https://app.example/jobs')
\`\`\`

The manual is in the folder \`docs\` of the package \`leastwise\`. Where it says \`leastwise/agent\`, write \`@leastwise/agent\`.

[THIRD-PARTY.md](THIRD-PARTY.md) lists the libraries that this package contains.
`

/** For a library that ships no licence file. */
const SEE_NOTICES = 'Its notices are at the top of the files in `dist`. [LICENSE](LICENSE) has the text of Apache-2.0.'

function describeLibrary(folder) {
  const { name, version, license } = JSON.parse(read(folder, 'package.json'))
  const file = readdirSync(folder).find((each) => /^licen[cs]e(\.|$)/i.test(each))
  if (typeof license !== 'string' || (file === undefined && !license.includes('Apache-2.0')))
    throw new Error(`the agent contains ${name}, whose licence was not found`)
  const text = file === undefined ? SEE_NOTICES : `~~~text\n${read(folder, file).trim()}\n~~~`
  return { row: `| ${name} | ${version} | ${license} |`, section: `## ${name} ${version}\n\n${text}` }
}

async function listLibraries(root) {
  // The bundler adds a few functions of its own.
  const folders = [...(await librariesOfAgent(root)), join(root, 'node_modules', 'rolldown')]
  const libraries = folders.map(describeLibrary).sort((a, b) => (a.row < b.row ? -1 : 1))
  return `# Libraries in this package

The files in \`dist\` contain code of these libraries. \`npm audit\` does not see them.

| library | version | licence |
| --- | --- | --- |
${libraries.map(({ row }) => row).join('\n')}

${libraries.map(({ section }) => section).join('\n\n')}
`
}

/** Returns the manifest, and the text of each file by its path. Run `node tools/whole.mjs` first. */
export async function agentPackage(root) {
  const { version, license, type, engines } = JSON.parse(read(root, 'package.json'))
  const built = join(root, 'dist', 'cluster', 'agent')
  const scripts = readdirSync(built).filter((file) => file.endsWith('.js'))
  const [main, types] = ['./dist/index.js', './dist/index.d.ts']
  const description = 'The agent of Leastwise, as one package without dependencies.'
  const exports = { '.': { types, default: main }, './package.json': './package.json' }
  return {
    manifest: { name: '@leastwise/agent', version, description, license, type, engines, main, types, exports },
    texts: {
      ...Object.fromEntries(scripts.map((file) => [`dist/${file}`, read(built, file)])),
      [types]: bundleTypes(join(built, 'index.d.ts'), join(root, 'dist')),
      'README.md': README,
      'THIRD-PARTY.md': await listLibraries(root),
    },
  }
}
