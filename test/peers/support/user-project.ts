import { execFile, execFileSync } from 'node:child_process'
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { runCommand, runPage } from '../../docs/run-page.ts'
import { openPageMachine } from './page-machine.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { readonly version: string }
const TARBALL = `leastwise-${version}.tgz`

/** The time limit of an installation or a build on a busy machine. */
export const BUILD_LIMIT_MS = 300_000

const changedAt = (file: string): number => statSync(join(ROOT, file), { throwIfNoEntry: false })?.mtimeMs ?? 0

/** Why the package cannot be installed, or null if it can. */
export const lacksPackage = (): string | null =>
  changedAt(TARBALL) > changedAt('dist/cluster/index.js') ? null : `no current ${TARBALL} (npm run package)`

export const readPage = (page: string): string => readFileSync(join(ROOT, 'docs', page), 'utf8')

/** Makes a directory a project with these packages. `packages` may also have flags of npm. */
export async function installPackages(directory: string, packages: readonly string[]): Promise<void> {
  writeFileSync(join(directory, 'package.json'), '{ "private": true, "type": "module" }')
  const flags = ['--no-audit', '--no-fund', '--no-update-notifier', '--ignore-scripts', '--prefer-offline']
  await promisify(execFile)('npm', ['install', ...flags, ...packages], {
    cwd: directory,
    env: { ...process.env, NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'] },
    timeout: BUILD_LIMIT_MS,
  })
}

/** Installs the packed `leastwise` into a new project. `more` has further packages, and flags of npm. */
export async function installProject(
  directory: string,
  more: readonly string[],
  tarball = join(ROOT, TARBALL),
): Promise<void> {
  mkdirSync(directory, { recursive: true })
  copyFileSync(tarball, join(directory, TARBALL))
  await installPackages(directory, [`./${TARBALL}`, ...more])
}

/** Copies the tarballs of a project's lockfile from npm's cache into a new one, for an installation without a network. */
export function copyCachedTarballs(project: string, target: string): void {
  const cache = execFileSync('npm', ['config', 'get', 'cache'], { cwd: project, encoding: 'utf8' }).trim()
  for (const [digest] of readFileSync(join(project, 'package-lock.json'), 'utf8').matchAll(/(?<="sha512-)[^"]+/g)) {
    const hex = Buffer.from(digest, 'base64').toString('hex')
    const file = join('_cacache/content-v2/sha512', hex.slice(0, 2), hex.slice(2, 4), hex.slice(4))
    if (existsSync(join(cache, file))) cpSync(join(cache, file), join(target, file))
  }
}

export interface ProjectShell extends AsyncDisposable {
  /** Runs a command as in a page, and returns its output. `shown` is the output that it must have. */
  readonly run: (command: string, shown?: string) => Promise<string>
  /** Writes the files of a page, and runs its commands. */
  readonly follow: (page: string) => Promise<string>
}

/** Opens a shell in the project. It reaches no network but its own, and all its processes end with it. */
export async function enterProject(directory: string): Promise<ProjectShell> {
  const shell = await openPageMachine(BUILD_LIMIT_MS)
  await shell.run(`cd '${directory}'; PATH=$PWD/node_modules/.bin:$PATH`)
  return {
    run: async (command, shown = '') => (await runCommand(shell, { line: 0, command, shown })).trim(),
    follow: async (page) => await runPage(shell, page),
    [Symbol.asyncDispose]: shell[Symbol.asyncDispose],
  }
}
