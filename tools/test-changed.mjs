// Runs the quick tests that the changes can affect, and each changed test file. The changes are the uncommitted and
// untracked files, and the commits since the merge base with BASE. `vitest --changed` is not enough: it follows only
// imports, and many tests start the built code as a process.
//
//   node tools/test-changed.mjs [BASE]    the default is the upstream branch, or HEAD if there is none
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix, resolve } from 'node:path'
import { PACKAGES, TOP } from './packages.mjs'
import { pathsBelow } from './portable.mjs'

const root = resolve(import.meta.dirname, '..')
const read = (...path) => readFileSync(join(root, ...path), 'utf8')

function stop(status, message) {
  console.error(`test:changed: ${message}`)
  process.exit(status)
}

/** The output of git, or null if it fails. */
function git(...args) {
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 64 << 20 })
  return status === 0 ? stdout : null
}

/** A renamed file counts with both of its names. */
function changesSince(base) {
  const commit = git('merge-base', '--end-of-options', base, 'HEAD')?.trim()
  if (commit === undefined)
    stop(2, `"${base}" is not a commit that shares history with HEAD; give a branch or a commit`)
  const lists = [
    git('diff', '-z', '--name-only', '--no-renames', '--relative', commit, '--'),
    git('ls-files', '-z', '--others', '--exclude-standard'),
  ]
  if (lists.includes(null)) stop(2, 'git cannot list the changes; run "git status" to see why')
  return lists.join('').split('\0').slice(0, -1)
}

/** The packages, and all that depend on them. */
function withDependants(names) {
  const found = new Set(names)
  for (const name of found) {
    // The bundle of the top package has the command, although its manifest does not name that package.
    if (name === 'cli') found.add(TOP)
    for (const other of PACKAGES)
      if (JSON.parse(read('packages', other, 'package.json')).dependencies?.[`@leastwise/${name}`]) found.add(other)
  }
  return [...found]
}

/** Files below `test` that each test depends on without an import. */
const SHARED = /^test\/([^/]+|support\/(matchers|seeded-laws)\.ts)$/

/**
 * What a changed file affects besides its importers: the `folders` below `test`, and the files there that contain one
 * of the `words`. A file of an unknown kind is shared configuration, and affects every folder.
 */
function effectOf(path) {
  const [top, name, ...rest] = path.split('/')
  if (top === 'docs' || path.endsWith('.md')) return { folders: ['docs'], words: [posix.basename(path)] }
  if (top === 'packages' && rest.length > 0) {
    const names = withDependants([name])
    const words = names.flatMap((each) => [`@leastwise/${each}'`, `@leastwise/${each}/`, `packages/${each}/`])
    return { folders: [...names, 'architecture', 'docs'], words }
  }
  if (top === 'examples' || top === 'bench') return { folders: ['architecture', 'docs'], words: [`${top}/`] }
  if (top !== 'test' || SHARED.test(path)) return { folders: readdirSync(join(root, 'test')), words: [] }
  if (name === 'vectors') return { folders: [], words: ['vectors'] }
  return path.endsWith('.ts') ? { folders: [], words: [] } : { folders: [name], words: [posix.basename(path)] }
}

function testsFor(changes) {
  const effects = changes.map(effectOf)
  const folders = new Set(effects.flatMap((effect) => effect.folders))
  const words = [...new Set(effects.flatMap((effect) => effect.words))]
  const files = pathsBelow(join(root, 'test'))
    .filter((name) => name.endsWith('.ts') && !/^(node_modules|dist)\//.test(name))
    .map((name) => {
      const [path, text] = [`test/${name}`, read('test', name)]
      const imports = [...text.matchAll(/'(\.\.?\/[^']+)'/g)].map(([, target]) => posix.join(path, '..', target))
      return { path, imports, hasWord: words.some((word) => text.includes(word)) }
    })
  const affected = new Set([...changes, ...files.filter(({ hasWord }) => hasWord).map(({ path }) => path)])
  for (const used of affected) for (const { path, imports } of files) if (imports.includes(used)) affected.add(path)
  return files
    .map(({ path }) => path)
    .filter((path) => path.endsWith('.test.ts') && !path.startsWith('test/peers/'))
    .filter((path) => affected.has(path) || folders.has(path.split('/')[1]))
    .filter((path) => changes.includes(path) || !/\.(slow|long|timed)\.test\.ts$/.test(path))
    .sort()
}

if (process.argv.length > 3) stop(2, 'too many arguments; use "npm run test:changed -- [BASE]"')
if (git('rev-parse', '--verify', 'HEAD') === null) stop(2, 'git finds no commit here; use "npm test"')
const base = process.argv[2] ?? git('rev-parse', '--abbrev-ref', '@{upstream}')?.trim() ?? 'HEAD'
const changes = changesSince(base)
if (changes.length === 0) stop(0, `nothing has changed since ${base}`)
if (changes.some((path) => path.startsWith('test/peers/')))
  console.error('test:changed: test/peers has changed; run "npm run test:integration" for its tests')
const tests = testsFor(changes)
if (tests.length === 0) stop(0, `the changes since ${base} affect no quick test`)
console.error(`test:changed: changed files since ${base}: ${changes.length}; test files to run: ${tests.length}`)
for (const args of [['tools/setup.mjs'], ['node_modules/vitest/vitest.mjs', 'run', ...tests]]) {
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
