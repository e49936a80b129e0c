import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { createPublisher, type PublisherStatus } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import type { TaskAnswer, TaskDetails } from '../../../../packages/contract/src/answers/tasks.ts'
import { contentOf, Sandbox } from '../../../cluster/support/cluster-processes.ts'
import { answerOf, type Outcome, operate, refusalCode } from '../../../cluster/support/operator-command.ts'

const trust = async (...args: readonly string[]): Promise<Outcome> => await operate(['trust', ...args])
const done = async (...args: readonly string[]): Promise<string> => answerOf(await trust(...args), (text) => text)
/** The code of a refusal. */
const refused = async (...args: readonly string[]): Promise<string> =>
  refusalCode(await operate(['trust', args[0] ?? '', '--json', ...args.slice(1)]))

describe('the CLI commands for signing', () => {
  it('a worker runs only signed programs, including programs that are signed after the worker has started', async () => {
    await using sandbox = new Sandbox()
    const directory = sandbox.path('trust')
    await done('init', directory)
    await done('sign', directory, 'greet', '--', '/bin/echo', 'hello')
    const manager = await sandbox.manager()
    const source = join(directory, 'public')
    const { root } = answerOf<PublisherStatus>(await trust('status', directory, '--json'))
    const more = ['--trust-root', root, '--trust-source', source]
    const { nodeId } = await sandbox.worker(manager, 'worker', { more })
    const run = async (...command: readonly string[]): Promise<TaskDetails> => {
      const { id } = answerOf<TaskAnswer>(await manager.operate(['task', 'run', '--node', nodeId, '--', ...command]))
      return await until('the end of a task', async () => {
        const task = answerOf<TaskDetails>(await manager.operate(['task', 'inspect', id]))
        return task.endedAt === null ? null : task
      })
    }
    expect(await run('/bin/echo', 'hello')).toMatchObject({ state: 'complete' })
    const { state, message } = await run('/bin/echo', 'bye')
    expect(state).toBe('rejected')
    expect(message).toContain('TASK_UNTRUSTED: NOT_SIGNED: the operators have not signed this command')
    await done('sign', directory, 'part', '--', '/bin/echo', 'bye')
    expect(await run('/bin/echo', 'bye')).toMatchObject({ state: 'complete' })
    await done('revoke', directory, 'part')
    expect(await run('/bin/echo', 'bye')).toMatchObject({ state: 'rejected' })
  })

  it('the CLI can delegate the signing of task names to another TUF role, rotate signing keys, and show when each role expires', async () => {
    const directory = join(tempDir(), 'trust')
    const policy = join(tempDir(), 'policy.json')
    writeFileSync(policy, JSON.stringify({ rules: [{ names: ['nightly-*'], signers: ['build'] }] }))
    expect(await done('init', directory)).toMatch(/^published in .*\/trust\/public\n$/)
    await done('delegate', directory, 'build', 'nightly-*')
    await done('policy', directory, policy)
    await done('sign', directory, 'nightly-report', '--role', 'build', '--secret', 'db-*', '--', '/opt/report')
    for (const role of ['root', 'targets', 'build', 'timestamp']) await done('rotate', directory, role)
    await done('renew', directory, 'targets')
    const { roles, draft } = answerOf<PublisherStatus>(await trust('status', directory, '--json'))
    expect(draft).toBeNull()
    expect(roles.map(({ role }) => role).toSorted()).toEqual(['build', 'root', 'snapshot', 'targets', 'timestamp'])
    const shown = await done('status', directory)
    expect(shown).toMatch(/^ROLE +VERSION +EXPIRES +KEYS +NEEDED\n/)
    expect(shown).toMatch(/^build +3 +20.* 1 +1$/m)
  })

  it('the CLI warns before the trust root expires, publishes nothing after the expiry, and lists what a key rotation signs again', async () => {
    const madeAgo = async (days: number): Promise<string> => {
      const directory = tempDir()
      await createPublisher({ directory, wrapper: clearWrapper, now: () => Date.now() - days * 86_400_000 })
      return directory
    }
    const [ending, ended] = [await madeAgo(350), await madeAgo(367)]
    for (const name of ['renew', 'status'])
      expect(await done(name, ending)).toContain('\nwarning: the role root expires in 16 days')
    expect(await refused('renew', ended)).toBe('METADATA_EXPIRED')
    expect(await done('renew', ended, 'root', 'targets')).not.toContain('warning')
    await done('sign', ended, 'greet', '--', '/bin/echo')
    expect(answerOf(await trust('rotate', ended, 'targets', '--json'))).toEqual({
      draft: null,
      warnings: [expect.stringContaining('signs again: greet')],
    })
  })

  it('concurrent signing commands run one at a time, so that no published change is lost', async () => {
    const directory = join(tempDir(), 'trust')
    await done('init', directory)
    await done('sign', directory, 'greet', '--', '/bin/echo')
    await Promise.all([done('revoke', directory, 'greet'), done('renew', directory), done('renew', directory, 'root')])
    expect(await refused('revoke', directory, 'greet')).toBe('NAME_INVALID')
    const { roles } = answerOf<PublisherStatus>(await trust('status', directory, '--json'))
    expect(roles.find(({ role }) => role === 'timestamp')).toMatchObject({ version: 5 })
  })

  it('signing keys are unreadable for other users, and are encrypted if a passphrase is given', async () => {
    const directory = join(tempDir(), 'trust')
    const [right, wrong] = [join(tempDir(), 'right'), join(tempDir(), 'wrong')]
    writeFileSync(right, 'six words that a machine chose\n', { mode: 0o600 })
    writeFileSync(wrong, 'something else\n', { mode: 0o600 })
    await done('init', directory, '--passphrase-file', right)
    const keys = join(directory, 'keys')
    expect(statSync(keys).mode & 0o077).toBe(0)
    for (const name of readdirSync(keys)) expect(statSync(join(keys, name)).mode & 0o077).toBe(0)
    const before = contentOf(directory)
    const sign = ['greet', '--', '/bin/echo'] as const
    for (const more of [[], ['--passphrase-file', wrong]])
      expect((await trust('sign', directory, ...more, ...sign)).code).toBe(1)
    expect(contentOf(directory)).toEqual(before)
    await done('sign', directory, '--passphrase-file', right, ...sign)
  })

  it('a signing command with invalid input fails and changes nothing', async () => {
    const directory = join(tempDir(), 'trust')
    await done('init', directory)
    const before = contentOf(directory)
    expect(await refused('init', directory)).toBe('STATE_EXISTS')
    expect(await refused('sign', join(directory, 'other'), 'greet', '--', '/bin/echo')).toBe('STATE_LOST')
    expect(await refused('revoke', directory, 'greet')).toBe('NAME_INVALID')
    expect(await refused('sign', directory, 'greet', '--role', 'nobody', '--', '/bin/echo')).toBe('ROLE_UNKNOWN')
    for (const words of [
      ['bogus', directory],
      ['constructor', directory],
      ['init'],
      ['sign', directory, 'greet'],
      ['sign', directory, 'greet', '--'],
      ['sign', directory, '--', '/bin/echo'],
      ['status', directory, 'more'],
      ['policy', directory, join(directory, 'public')],
      ['policy', directory, join(directory, 'missing')],
    ])
      expect(await refused(...words), words.join(' ')).toBe('USAGE')
    expect(contentOf(directory)).toEqual(before)
  })

  it('a worker does not start with incomplete or invalid trust options', async () => {
    const directory = join(tempDir(), 'trust')
    await done('init', directory)
    const root = join(directory, 'public', 'root.json')
    const data = join(tempDir(), 'worker')
    for (const words of [
      ['--trust-root', root, '--trust-source', ''],
      ['--trust-root', root, '--trust-source', 'ftp://127.0.0.1/'],
      ['--trust-root', root, '--trust-source', 'https://'],
      ['--trust-root', join(directory, 'missing'), '--trust-source', directory],
      ['--trust-root', 'ab'.repeat(31), '--trust-source', directory],
      ['--trust-source', directory],
    ])
      expect(refusalCode(await operate(['worker', '--json', '--data', data, '--join', '127.0.0.1:1', ...words]))).toBe(
        'USAGE',
      )
    expect(existsSync(data)).toBe(false)
  })
})
