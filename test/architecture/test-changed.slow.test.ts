import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { readText } from './repository.ts'

const manifest = (...names: readonly string[]): string =>
  JSON.stringify({ dependencies: Object.fromEntries(names.map((name) => [`@leastwise/${name}`, '1.0.0'])) })

/** A small repository. Its set-up and its Vitest only print that they ran. */
const FILES = {
  'tools/test-changed.mjs': readText('tools/test-changed.mjs'),
  'tools/packages.mjs': readText('tools/packages.mjs'),
  'tools/portable.mjs': readText('tools/portable.mjs'),
  'tools/setup.mjs': `console.log('setup')`,
  'node_modules/vitest/vitest.mjs': `console.log(process.argv.slice(3).join('\\n'))
    process.exitCode = Number(process.env.STATUS)`,
  '.gitignore': 'node_modules/\n',
  'packages/base/package.json': manifest(),
  'packages/tokens/package.json': manifest('base'),
  'packages/tokens/src/token.ts': 'export const token = 1',
  'packages/secrets/package.json': manifest(),
  'packages/cli/package.json': manifest('tokens'),
  'packages/cluster/package.json': manifest(),
  'test/architecture/rules.test.ts': '',
  'test/base/bytes.test.ts': '',
  'test/cli/command.test.ts': `import '../support/outer.ts'`,
  'test/cluster/join.test.ts': '',
  'test/cluster/processes.ts': `spawn('packages/cluster/src/leastwise.js')`,
  'test/docs/manual.test.ts': '',
  'test/peers/vault.test.ts': `import '@leastwise/tokens'`,
  'test/secrets/process.test.ts': `import '../cluster/processes.ts'`,
  'test/secrets/store.test.ts': `read('vectors', 'docs/format.md', 'examples/demo')`,
  'test/support/inner.ts': '',
  'test/support/outer.ts': `import './inner.ts'`,
  'test/tokens/many.slow.test.ts': `import '../support/inner.ts'`,
  'test/tokens/token.test.ts': '',
}

const OF_CLI = ['architecture/rules', 'cli/command', 'cluster/join', 'docs/manual', 'secrets/process']
const OF_TOKENS = [...OF_CLI, 'tokens/token']
const ALL = [...OF_TOKENS, 'base/bytes', 'secrets/store'].toSorted()

function createRepository() {
  const cwd = tempDir()
  const env = { PATH: process.env['PATH'], GIT_CONFIG_NOSYSTEM: '1' }
  const git = (...args: readonly string[]): void => {
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args], { cwd, env, stdio: 'pipe' })
  }
  const append = (path: string, text = '\n'): void => {
    mkdirSync(dirname(join(cwd, path)), { recursive: true })
    appendFileSync(join(cwd, path), text)
  }
  const commit = (): void => {
    git('add', '.')
    git('commit', '--message', 'Change')
  }
  const run = (args: readonly string[] = [], STATUS = '0') => {
    const options = { cwd, env: { ...env, STATUS }, encoding: 'utf8' } as const
    const { status, stdout, stderr } = spawnSync(process.execPath, ['tools/test-changed.mjs', ...args], options)
    const tests = [...stdout.matchAll(/^test\/(.+)\.test\.ts$/gm)].map(([, name]) => name)
    return { status, stdout, stderr, tests }
  }
  for (const [path, text] of Object.entries(FILES)) append(path, text)
  git('init', '--initial-branch', 'main')
  commit()
  return { cwd, git, append, commit, run }
}

describe('npm run test:changed', () => {
  it.each([
    ['packages/tokens/src/token.ts', OF_TOKENS],
    ['packages/tokens/src/a "new" größe.ts', OF_TOKENS],
    ['packages/base/package.json', [...OF_TOKENS, 'base/bytes'].toSorted()],
    ['packages/cli/src/main.ts', OF_CLI],
    ['packages/tokens/README.md', ['docs/manual']],
    ['docs/format.md', ['docs/manual', 'secrets/store']],
    ['examples/demo/main.ts', ['architecture/rules', 'docs/manual', 'secrets/store']],
    ['test/tokens/token.test.ts', ['tokens/token']],
    ['test/tokens/with space.test.ts', ['tokens/with space']],
    ['test/tokens/many.slow.test.ts', ['tokens/many.slow']],
    ['test/tokens/sample.json', ['tokens/token']],
    ['test/support/inner.ts', ['cli/command']],
    ['test/vectors/secrets/sample.json', ['secrets/store']],
    ['test/support/matchers.ts', ALL],
    ['test/package.json', ALL],
    ['vitest.config.ts', ALL],
    ['tools/bundle.mjs', ALL],
  ])('selects the tests for a change of %s', (path, tests) => {
    const { append, run } = createRepository()
    append(path)
    expect(run()).toMatchObject({ status: 0, tests })
  })

  it('counts a moved file for both packages', () => {
    const { git, run } = createRepository()
    git('mv', 'packages/tokens/src', 'packages/secrets/src')
    expect(run().tests).toEqual([...OF_TOKENS, 'secrets/store'].toSorted())
  })

  it('runs the importers of a deleted file, and no deleted test', () => {
    const { cwd, run } = createRepository()
    for (const path of ['test/support/inner.ts', 'test/base/bytes.test.ts']) rmSync(join(cwd, path))
    expect(run().tests).toEqual(['cli/command'])
  })

  it('counts the commits since the merge base with the argument, or with the upstream branch', () => {
    const { git, append, commit, run } = createRepository()
    git('branch', 'feature')
    append('vitest.config.ts')
    commit()
    git('switch', 'feature')
    append('test/base/bytes.test.ts')
    commit()
    expect(run()).toMatchObject({ status: 0, stdout: '', stderr: 'test:changed: nothing has changed since HEAD\n' })
    expect(run(['main']).tests).toEqual(['base/bytes'])
    git('branch', '--set-upstream-to', 'main')
    expect(run().tests).toEqual(['base/bytes'])
  })

  it('starts nothing for a test with a peer, and names the command for it', () => {
    const { append, run } = createRepository()
    append('test/peers/vault.test.ts')
    const { status, stdout, stderr } = run()
    expect([status, stdout]).toEqual([0, ''])
    expect(stderr).toMatch(/npm run test:integration.*affect no quick test/s)
  })

  it('builds before the tests, and fails if they fail', () => {
    const { append, run } = createRepository()
    append('README.md')
    expect(run([], '1')).toMatchObject({ status: 1, stdout: 'setup\ntest/docs/manual.test.ts\n' })
  })

  it.each([
    [['no-such-branch'], '"no-such-branch" is not a commit'],
    [['--all'], '"--all" is not a commit'],
    [[''], '"" is not a commit'],
    [['main', 'main'], 'too many arguments'],
  ])('refuses the arguments %j', (args, message) => {
    const { status, stdout, stderr } = createRepository().run(args)
    expect([status, stdout]).toEqual([2, ''])
    expect(stderr).toContain(message)
  })

  it('refuses a folder that is not a git repository', () => {
    const { cwd, run } = createRepository()
    rmSync(join(cwd, '.git'), { recursive: true })
    const { status, stderr } = run()
    expect([status, stderr]).toEqual([2, 'test:changed: git finds no commit here; use "npm test"\n'])
  })
})
