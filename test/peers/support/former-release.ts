// The tarball of the last release, for the test of the way back.
import { execFile, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { BUILD_LIMIT_MS, readPage } from './user-project.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const GIT = ['-c', 'safe.directory=*', '-C', ROOT]

const given = process.env['FORMER_PACKAGE'] ?? ''
const [, commit] = /^Released as commit `([0-9a-f]+)`/m.exec(readPage('../CHANGELOG.md')) ?? []
if (commit === undefined) throw new Error('CHANGELOG.md names the commit of no release')
const built = join(ROOT, '.leastwise', 'releases', `${commit}.tgz`)

/** Why the last release cannot be had, or null if it can. */
export const lacksFormerRelease = (): string | null =>
  given !== '' || existsSync(built) || spawnSync('git', [...GIT, 'cat-file', '-e', `${commit}^{commit}`]).status === 0
    ? null
    : `no commit ${commit} in this clone (git fetch --unshallow), and no FORMER_PACKAGE`

/** Returns `FORMER_PACKAGE`. Without it, builds the last release from git, once for each clone. */
export async function formerRelease(): Promise<string> {
  if (given !== '') return resolve(given)
  if (existsSync(built)) return built
  const checkout = mkdtempSync(join(tmpdir(), 'lw-'))
  // An outer `npm run` has set variables that name this repository.
  const inherited = Object.entries(process.env).filter(([name]) => !/^npm_(config_local_prefix|package_)/.test(name))
  const env = { ...Object.fromEntries(inherited), NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'] }
  const run = async (command: string, ...args: readonly string[]): Promise<unknown> =>
    await promisify(execFile)(command, args, { cwd: checkout, env, timeout: BUILD_LIMIT_MS })
  try {
    await run('git', ...GIT, 'archive', '--output', join(checkout, 'sources.tar'), commit!)
    await run('tar', '-xf', 'sources.tar')
    await run('npm', 'run', 'package')
    mkdirSync(dirname(built), { recursive: true })
    copyFileSync(join(checkout, readdirSync(checkout).find((name) => name.endsWith('.tgz'))!), `${built}.new`)
    renameSync(`${built}.new`, built)
    return built
  } finally {
    rmSync(checkout, { recursive: true, force: true })
  }
}
