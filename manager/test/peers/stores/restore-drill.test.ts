import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres } from '../../../../test/peers/support/postgres.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const ROOT = resolve(import.meta.dirname, '../../../..')
const program = readFileSync(join(import.meta.dirname, '../support/restore-drill.mjs'), 'utf8')
const timeout = 400_000

/** Runs the drill in a project that has the package, and checks its results. */
async function runDrill(variables: Readonly<Record<string, string>>, ...words: readonly string[]): Promise<void> {
  const cwd = tempDir()
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(ROOT, join(cwd, 'node_modules/leastwise'))
  writeFileSync(join(cwd, 'drill.mjs'), program)
  const PATH = `${join(ROOT, 'node_modules/.bin')}${delimiter}${process.env['PATH']}`
  const env = { ...process.env, ...variables, PATH }
  const { stdout } = await promisify(execFile)(process.execPath, ['drill.mjs', ...words], { cwd, env, timeout })
  expect(
    stdout
      .replace(/after \d+ s/, 'after … s')
      .trim()
      .split('\n'),
  ).toEqual([
    '190 agents are back, after … s',
    '0 of 10 stolen machines have read a secret',
    '0 programs have stopped',
    'the service has started the versions 1, 2',
  ])
}

it('200 agents heal after the restore of a directory, with one command', { timeout }, async () => {
  await runDrill({})
})

it('200 agents heal after two replicas have gone back to a dump', { timeout }, async () => {
  await runDrill({}, 'dump')
})

describePeer('200 agents after a restore into PostgreSQL', needs('initdb'), () => {
  it('heal with one command', { timeout }, async () => {
    const postgres = await startPostgres()
    onTestFinished(postgres.close)
    const { url, query } = await postgres.createDatabase()
    await query('CREATE SCHEMA before; CREATE SCHEMA after')
    await runDrill({ LEASTWISE_POSTGRES_URL: url })
  })
})
