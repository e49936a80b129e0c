import { execFile } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { formerRelease, lacksFormerRelease } from './support/former-release.ts'
import { describePeer, needs } from './support/needs.ts'
import { startPostgres } from './support/postgres.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from './support/user-project.ts'

const PROGRAM = 'ordinary-work.mjs'

describePeer('a deploy that is rolled back', lacksFormerRelease() ?? lacksPackage(), () => {
  let projects = ''
  beforeAll(async () => {
    projects = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(join(projects, 'former'), ['pg'], await formerRelease())
    await installProject(join(projects, 'next'), ['pg'])
    for (const name of ['former', 'next'])
      copyFileSync(join(import.meta.dirname, 'support', PROGRAM), join(projects, name, PROGRAM))
  }, 2 * BUILD_LIMIT_MS)
  afterAll(() => {
    rmSync(projects, { recursive: true, force: true })
  })

  /** Each run fails unless it finds all that the run before it has stored. */
  async function deployAndRollBack(...database: readonly string[]): Promise<void> {
    const options = { cwd: tempDir(), timeout: BUILD_LIMIT_MS }
    const lines: string[] = []
    for (const [project, run] of [
      ['former', 'first'],
      ['next', 'upgraded'],
      ['former', 'returned'],
      ['next', 'again'],
    ] as const) {
      const program = join(projects, project, PROGRAM)
      lines.push((await promisify(execFile)(process.execPath, [program, run, ...database], options)).stdout.trim())
    }
    expect(lines).toEqual([
      'first: 5 nodes, 10 secrets',
      'upgraded: 7 nodes, 20 secrets',
      'returned: 9 nodes, 30 secrets',
      'again: 11 nodes, 40 secrets',
    ])
  }

  it('keeps all ordinary work in a directory', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    await deployAndRollBack()
  })

  it('keeps what the pure calls make of untidy input', async () => {
    const options = { cwd: tempDir(), timeout: BUILD_LIMIT_MS }
    const run = async (project: string, step: string): Promise<string> => {
      const program = join(projects, project, 'pure-work.mjs')
      copyFileSync(join(import.meta.dirname, 'support/pure-work.mjs'), program)
      return (await promisify(execFile)(process.execPath, [program, step], options)).stdout
    }
    await run('next', 'write')
    expect(await run('former', 'read')).toBe('all opened\n')
  })

  describePeer('with a database', needs('initdb', 'pgbouncer'), () => {
    it('keeps all ordinary work in PostgreSQL', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
      const postgres = await startPostgres()
      onTestFinished(postgres.close)
      await deployAndRollBack((await postgres.createDatabase()).url)
    })
  })
})
