import { execFile, spawnSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { ROOT } from '../../../../test/architecture/repository.ts'
import { formerRelease, lacksFormerRelease } from '../../../../test/peers/support/former-release.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startPostgres } from '../../../../test/peers/support/postgres.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const PROGRAM = 'ordinary-work.mjs'

const MOCKS = `import * as identity from 'leastwise/identity'
  import * as node from 'leastwise/identity/node/parts'
  import { openEnvelope } from 'leastwise/raftlog'
  import { type Decider, deliver, planDelivery, secretCatalogue } from 'leastwise/secrets/parts'
  import * as tokens from 'leastwise/tokens'
  import 'leastwise/tokens/node'
  ${[
    ...[
      'issueCertificate',
      'openAuthority',
      'parseCsr',
      'renewalDelay',
      'selfSignedRoot',
      'verifyCsr',
      'verifyPeer',
    ].map((name) => `identity.${name}`),
    ...['clientContextOptions', 'openSigner', 'peerOf', 'svidOf'].map((name) => `node.${name}`),
    ...['mintJoinToken', 'parseJoinToken', 'redeemJoinToken', 'verifyTrustBundle'].map((name) => `tokens.${name}`),
    ...['openEnvelope', 'deliver', 'planDelivery'],
  ]
    .map(
      (call, at) => `export const mock${at}: typeof ${call} = () => { throw new Error() }
        export const copy${at} = { call: ${call} }
        export const wrapper${at}: typeof ${call} = (...given) => ${call}(...given)
        export const spy${at} = (...given: Parameters<typeof ${call}>) => [...given]`,
    )
    .join('\n')}
  const logged = <State, Command, Event>(decider: Decider<State, Command, Event>) => decider
  export const catalogue = logged(secretCatalogue)
  export const copies = { ...secretCatalogue }`

describePeer('a deploy that is rolled back', lacksFormerRelease() ?? lacksPackage(), () => {
  let projects = ''
  beforeAll(async () => {
    projects = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(join(projects, 'former'), ['pg'], await formerRelease())
    await installProject(join(projects, 'next'), ['pg'])
    for (const name of ['former', 'next'])
      copyFileSync(join(import.meta.dirname, '../support', PROGRAM), join(projects, name, PROGRAM))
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
      copyFileSync(join(import.meta.dirname, '../support/pure-work.mjs'), program)
      return (await promisify(execFile)(process.execPath, [program, step], options)).stdout
    }
    await run('next', 'write')
    expect(await run('former', 'read')).toBe('all opened\n')
  })

  it('compiles the mocks and wrappers of a program with both releases', () => {
    const tsc = join(ROOT, 'node_modules/typescript-native/bin/tsc')
    const types = ['--types', 'node', '--typeRoots', join(ROOT, 'node_modules/@types'), '--skipLibCheck']
    for (const cwd of ['former', 'next'].map((name) => join(projects, name))) {
      writeFileSync(join(cwd, 'mocks.ts'), MOCKS)
      const args = [tsc, ...types, '--strict', '--declaration', '--module', 'nodenext', 'mocks.ts']
      expect(spawnSync(process.execPath, args, { cwd, encoding: 'utf8' })).toMatchObject({ stdout: '', status: 0 })
    }
  })

  describePeer('with a database', needs('initdb', 'pgbouncer'), () => {
    it('keeps all ordinary work in PostgreSQL', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
      const postgres = await startPostgres()
      onTestFinished(postgres.close)
      await deployAndRollBack((await postgres.createDatabase()).url)
    })
  })
})
