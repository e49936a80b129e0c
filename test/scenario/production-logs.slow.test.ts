// The programs of examples/production that read its log and its keys. The runbooks are tested with real peers.
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { filesOf } from '../support/build-program.ts'
import { tempDir } from '../support/temp-dir.ts'

const BACKUP = 1_790_000_000_000
const removal = (letter: string, at = BACKUP + 5000): string =>
  JSON.stringify({ at, event: 'node-removed', login: { at, user: 'ops' }, nodeId: letter.repeat(25) })
const [A, B, C] = [removal('a', BACKUP - 5000), removal('b'), removal('c')]

function copyExample(files: Readonly<Record<string, string | Uint8Array>> = {}) {
  const [cwd, env] = [tempDir(), {} as NodeJS.ProcessEnv]
  for (const [name, text] of filesOf('examples/production')) writeFileSync(join(cwd, name), text)
  for (const [name, content] of Object.entries(files)) writeFileSync(join(cwd, name), content)
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(resolve(import.meta.dirname, '../..'), join(cwd, 'node_modules/leastwise'))
  const node = (...args: string[]) => {
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd, env, encoding: 'utf8' })
    return { status, stdout: stdout.trim(), stderr }
  }
  return { cwd, env, node, init: () => (env['CLUSTER_ID'] = node('init.mjs').stdout) }
}

describe('the production example', () => {
  it('prints each whole event of damaged logs, and names the damage', () => {
    const logs = {
      'cut.gz': gzipSync(A).subarray(0, 10),
      'old.gz': gzipSync(`\uFEFF${A}\r\n\r\n`),
      torn: `${A.slice(0, -20)}${B}\nnull\n${B}${C}\n\0\0${A}\n`,
    }
    const { status, stdout, stderr } = copyExample(logs).node('events.mjs', 'missing', ...Object.keys(logs))
    expect([status, stdout.split('\n')]).toEqual([0, [A, B, B, C, A]])
    expect(stderr.match(/^.+(?= cannot| is no)/gm)).toEqual([
      'missing',
      'cut.gz',
      ...[1, 2, 3, 4].map((line) => `line ${line} of torn`),
    ])
  })

  it('repairs from rotated logs, refuses a damaged one, and warns of a gap and of a replaced root', () => {
    const rotation = JSON.stringify({ at: BACKUP + 9000, event: 'changed', operation: 'root/rotate', targets: [] })
    const { node, init } = copyExample({ 'old.gz': gzipSync(A), new: B, array: `[${C}]`, rotation })
    init()
    const repair = (...logs: string[]) => node('repair.mjs', `${BACKUP}\r`, ...logs)
    expect(repair('new', 'array')).toEqual({
      status: 1,
      stdout: '',
      stderr: expect.stringContaining('line 1 of array') as string,
    })
    expect(repair('old.gz', 'new')).toEqual({
      status: 0,
      stdout: 'evicted nodes: 2; all join tokens are revoked',
      stderr: '',
    })
    const { status, stderr } = repair('new', 'rotation')
    expect([status, stderr]).toEqual([0, expect.stringMatching(/begin after the backup.*\n.*root was rotated/)])
  })

  it('refuses to repair from a log whose demotion has its time in seconds', () => {
    const { node } = copyExample({ seconds: JSON.stringify({ at: BACKUP / 1000 + 5, operation: 'node/demote' }) })
    const { status, stderr } = node('repair.mjs', String(BACKUP), 'seconds')
    expect([status, stderr]).toEqual([1, expect.stringContaining('not in epoch milliseconds')])
  })

  it('repeats each whole eviction of a torn or edited file, and only once', () => {
    const { cwd, node, init } = copyExample()
    const [a, b] = ['a'.repeat(25), 'b'.repeat(25)]
    mkdirSync(join(cwd, 'log'))
    writeFileSync(join(cwd, 'log/first.evicted'), `\uFEFF${a}\r\nccc\n ${b} \n${a}\nddd`)
    init()
    init()
    const removals = node('events.mjs', 'log/first.jsonl')
      .stdout.split('\n')
      .filter((line) => line.includes('node-removed'))
    expect(removals).toEqual([expect.stringContaining(a), expect.stringContaining(b)])
  })

  it('logs a warning without a code', () => {
    const { node } = copyExample({
      'unlock-key': '',
      'warn.mjs': "(await import('./state.mjs')).commonOptions(); process.emitWarning('not erased')",
    })
    node('warn.mjs')
    expect(JSON.parse(node('events.mjs', 'log/first.jsonl').stdout)).toMatchObject({
      event: 'warning',
      message: 'not erased',
    })
  })

  it('changes its unlock key with two key files, and then refuses the former key', () => {
    const { cwd, env, node, init } = copyExample()
    const clusterId = init()
    renameSync(join(cwd, 'unlock-key'), join(cwd, 'former-key'))
    env['FORMER_UNLOCK_KEY_FILE'] = 'former-key'
    expect(init()).toBe(clusterId)
    env['FORMER_UNLOCK_KEY_FILE'] = ''
    expect(node('operator.mjs', 'secrets').stdout).toBe('[]')
    env['UNLOCK_KEY_FILE'] = 'former-key'
    expect(node('operator.mjs', 'secrets').stderr).toContain('KEY_FILE_WRONG_KEY')
  })

  it('changes an unlock key behind a symbolic link, also if the first write of the new key fails', () => {
    const [{ cwd, env, node, init }, volume] = [copyExample(), tempDir()]
    init()
    renameSync(join(cwd, 'unlock-key'), join(volume, 'key'))
    symlinkSync(join(volume, 'key'), join(cwd, 'unlock-key'))
    const readme = readFileSync(resolve(import.meta.dirname, '../../examples/production/README.md'), 'utf8')
    const [, moving, locking] = /## Change the unlock key.*?```sh\n(.*?)\n([^\n]+)\n```/s.exec(readme)!
    const script = `${moving!}\n(ulimit -f 0; ${locking!}) || ${locking!}`
    const { status, stderr } = spawnSync('sh', ['-c', script], { cwd, env: { ...env, PATH: process.env['PATH'] } })
    expect([status, String(stderr)]).toEqual([0, expect.stringContaining('EFBIG')])
    const [former, ...others] = readdirSync(volume).sort()
    expect([others, node('operator.mjs', 'secrets').stdout]).toEqual([['key'], '[]'])
    env['UNLOCK_KEY_FILE'] = join(volume, former!)
    expect(node('operator.mjs', 'secrets').stderr).toContain('KEY_FILE_WRONG_KEY')
  })

  it('limits how long a silent database holds a connection of its pool', () => {
    const { cwd, env, node } = copyExample()
    const pool = 'exports.Pool = function (options) { console.log(JSON.stringify(options)); process.exit() }'
    mkdirSync(join(cwd, 'node_modules/pg'))
    writeFileSync(join(cwd, 'node_modules/pg/index.js'), pool)
    env['DATABASE_URL'] = 'postgres://app@127.0.0.1/app'
    expect(JSON.parse(node('init.mjs').stdout)).toMatchObject({
      connectionTimeoutMillis: 30_000,
      query_timeout: 30_000,
    })
  })
})
