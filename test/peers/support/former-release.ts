// The tarball and the sources of the last release, for the tests of the two promises.
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { BUILD_LIMIT_MS, readPage } from './user-project.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const GIT = ['-c', 'safe.directory=*', '-C', ROOT]

const given = process.env['FORMER_PACKAGE'] ?? ''
// The changelog's first section is the present version. A release without a named commit has a tag.
const section = readPage('../CHANGELOG.md').split(/^## /m)[2] ?? ''
const commit = /^Released as commit `([0-9a-f]+)`/m.exec(section)?.[1] ?? `v${/\d[^\]\s]*/.exec(section)?.[0]}`
const built = join(ROOT, '.leastwise', 'releases', `${commit}.tgz`)

/** Why the sources of the last release cannot be had, or null if they can. */
export const lacksFormerSources = (): string | null =>
  spawnSync('git', [...GIT, 'cat-file', '-e', `${commit}^{commit}`]).status === 0
    ? null
    : `no commit ${commit} in this clone (git fetch --unshallow --tags)`

/** Why the last release cannot be had, or null if it can. */
export const lacksFormerRelease = (): string | null => (given !== '' || existsSync(built) ? null : lacksFormerSources())

/** Writes the sources of the last release into an existing directory. Without `paths`, it writes all. */
export function extractFormerSources(directory: string, ...paths: readonly string[]): void {
  const archive = execFileSync('git', [...GIT, 'archive', commit, ...paths], { maxBuffer: 1 << 30 })
  execFileSync('tar', ['-x', '-C', directory], { input: archive })
}

/** Returns `FORMER_PACKAGE`. Without it, builds the last release from git, once for each clone. */
export async function formerRelease(): Promise<string> {
  if (given !== '') return resolve(given)
  if (existsSync(built)) return built
  const checkout = mkdtempSync(join(tmpdir(), 'lw-'))
  // An outer `npm run` has set variables that name this repository.
  const inherited = Object.entries(process.env).filter(([name]) => !/^npm_(config_local_prefix|package_)/.test(name))
  const env = { ...Object.fromEntries(inherited), NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'] }
  try {
    extractFormerSources(checkout)
    await promisify(execFile)('npm', ['run', 'package'], { cwd: checkout, env, timeout: BUILD_LIMIT_MS })
    mkdirSync(dirname(built), { recursive: true })
    // Two test files may build it at the same time.
    const fresh = `${built}.${process.pid}`
    copyFileSync(join(checkout, readdirSync(checkout).find((name) => name.endsWith('.tgz'))!), fresh)
    renameSync(fresh, built)
    return built
  } finally {
    rmSync(checkout, { recursive: true, force: true })
  }
}
