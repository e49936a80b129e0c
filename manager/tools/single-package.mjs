// The files of the tarballs `@leastwise/agent` and `@leastwise/manager`. Each is one package without dependencies. The
// workspaces of the same names hold only a part of their sources.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildTypes } from '../../tools/build/types.mjs'
import { buildAlone } from './build.mjs'

const read = (...path) => readFileSync(join(...path), 'utf8')

const ROLES = {
  agent: {
    job: 'An agent joins a cluster, proves its requests, and reads the secrets that are granted to it.',
    example: `import { openAgent } from '@leastwise/agent'

const managers = ['https://app.example/leastwise']
const agent = await openAgent({ directory: 'agent', managers, token: process.env.JOIN_TOKEN })
await agent.http.fetch('https://app.example/jobs')`,
    imports: 'Where it says `leastwise/agent`, write `@leastwise/agent`.',
  },
  manager: {
    job: 'A manager gives machines their identities and secrets, and checks their requests.',
    example: `import { createServer } from 'node:http'
import { openManager } from '@leastwise/manager'

const manager = await openManager({ directory: 'manager', url: 'https://app.example/leastwise' })
manager.http.attach(createServer().listen(8080))
const { token } = await manager.tokens.create({ role: 'worker' }) // for one machine`,
    imports:
      'Where it imports from `leastwise` or its entry points `/operator`, `/postgres`, `/etcd`, `/sources`, `/stores` and `/root`, write `@leastwise/manager`. `postgresLog` with a URL also needs the package `pg`.',
    peers: ['peerDependencies', 'peerDependenciesMeta'],
  },
}

export const SINGLE_PACKAGES = Object.keys(ROLES)

const descriptionOf = (name) => `The ${name} of Leastwise, as one package without dependencies.`

const readmeOf = (name) => `# @leastwise/${name}

${descriptionOf(name)} ${ROLES[name].job}

\`\`\`js
${ROLES[name].example}
\`\`\`

The manual is in the folder \`docs\` of the package \`leastwise\`. ${ROLES[name].imports}

The file \`THIRD-PARTY.md\` in the installed package lists the libraries that it contains.
`

/** For a library that ships no licence file. */
const SEE_NOTICES = 'Its notices are at the top of the files in `dist`. [LICENSE](LICENSE) has the text of Apache-2.0.'

function describeLibrary(folder) {
  const { name, version, license } = JSON.parse(read(folder, 'package.json'))
  const file = readdirSync(folder).find((each) => /^licen[cs]e(\.|$)/i.test(each))
  if (typeof license !== 'string' || (file === undefined && !license.includes('Apache-2.0')))
    throw new Error(`a package contains ${name}, whose licence was not found`)
  const text = file === undefined ? SEE_NOTICES : `~~~text\n${read(folder, file).trim()}\n~~~`
  return { row: `| ${name} | ${version} | ${license} |`, section: `## ${name} ${version}\n\n${text}` }
}

function listLibraries(root, contained) {
  // The bundler adds a few functions of its own.
  const folders = [...contained, join(root, 'node_modules', 'rolldown')]
  const libraries = folders.map(describeLibrary).sort((a, b) => (a.row < b.row ? -1 : 1))
  return `# Libraries in this package

The files in \`dist\` contain code of these libraries. \`npm audit\` does not see them.

| library | version | licence |
| --- | --- | --- |
${libraries.map(({ row }) => row).join('\n')}

${libraries.map(({ section }) => section).join('\n\n')}
`
}

/** A host need not name these in its own settings. */
const REFERENCES = '/// <reference types="node" />\n/// <reference lib="esnext.disposable" />\n'

/** Returns the manifest, and the text of each file by its path. */
export async function singlePackage(root, name) {
  const whole = JSON.parse(read(root, 'package.json'))
  const copied = ['version', 'license', 'type', 'engines', ...(ROLES[name].peers ?? [])].map((key) => [key, whole[key]])
  const libraries = new Set()
  const scripts = await buildAlone(name, libraries)
  const declarations = await buildTypes({ index: `./manager/packages/cluster/src/${name}/index.ts` })
  const [main, types] = ['./dist/index.js', './dist/index.d.ts']
  const exports = { '.': { types, default: main }, './package.json': './package.json' }
  const description = descriptionOf(name)
  return {
    manifest: { name: `@leastwise/${name}`, description, ...Object.fromEntries(copied), main, types, exports },
    texts: {
      ...Object.fromEntries(scripts.map(([file, code]) => [file.replace(name, 'dist'), code])),
      [types]: REFERENCES + declarations.get('index.d.ts'),
      'README.md': readmeOf(name),
      'THIRD-PARTY.md': listLibraries(root, libraries),
    },
  }
}
