// Lists the functions that two starts call, for `tools/eager-functions.mjs`: a program with a manager, and
// `leastwise run`. Run it after `npm run build`, before a release.
//
//   node tools/profile-starts.mjs
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { LIST, plainName } from './eager-functions.mjs'

const cluster = resolve(import.meta.dirname, '../packages/cluster')
const cwd = mkdtempSync(join(tmpdir(), 'leastwise-'))
const { openManager } = await import(join(cluster, 'dist/index.js'))
const manager = await openManager({ directory: join(cwd, 'host'), listen: '127.0.0.1:0' })
await manager.secrets.import('PIN=1234', { grant: { zone: 'api' } })
const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
const run = ['run', '--data', 'run', '--join', manager.address, '--token', token, '--secret', 'PIN']

const STARTS = {
  manager: [
    '--input-type=module',
    '--eval',
    `import { openManager } from ${JSON.stringify(join(cluster, 'dist/index.js'))}
    await (await openManager({ directory: 'manager', listen: '127.0.0.1:0' })).close()`,
  ],
  program: [join(cluster, 'src/leastwise.js'), ...run, '--env', 'PIN={{ PIN }}', '--', 'true'],
}

/** The first start founds or joins a cluster. The second is the usual one. */
async function profile(folder, args) {
  const coverage = join(cwd, `coverage-${folder}`)
  for (const env of [{}, { NODE_V8_COVERAGE: coverage }])
    await promisify(execFile)(process.execPath, args, { cwd, env })
  const names = readdirSync(coverage)
    .flatMap((file) => JSON.parse(readFileSync(join(coverage, file), 'utf8')).result)
    .filter(({ url }) => url.includes(`/dist/${folder}/`))
    .flatMap(({ functions }) => functions.filter(({ ranges }) => ranges[0].count > 0))
    .map(({ functionName }) => plainName(functionName))
  const words = [...new Set(names)].filter((name) => /^[\w$]+$/.test(name)).sort()
  return `${folder}\n${words.join(' ').replaceAll(/(.{1,119})( |$)/g, '$1\n')}`
}

try {
  const paragraphs = []
  for (const [folder, args] of Object.entries(STARTS)) paragraphs.push(await profile(folder, args))
  writeFileSync(LIST, paragraphs.join('\n'))
} finally {
  await manager.close()
  rmSync(cwd, { recursive: true })
}
