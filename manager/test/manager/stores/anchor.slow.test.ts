import { rmSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { copyData } from '../../../../test/support/copy-data.ts'
import type { SecretAnswer } from '../../../packages/contract/src/answers/secrets.ts'
import { type Manager, run, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { acceptanceIn, argumentsIn, page } from '../../docs/hints/calls.ts'

const names = async (manager: Manager): Promise<readonly string[]> =>
  (await manager.call<readonly SecretAnswer[]>('secret/ls')).map(({ name }) => name).toSorted()

const create = async (manager: Manager, name: string): Promise<void> => {
  await manager.call('secret/create', new Uint8Array([1]), { name, labels: '{}' })
}

describe('a manager with a rollback anchor', () => {
  it('refuses an older copy of its data directory, unless the operator accepts the rollback', {
    timeout: 60_000,
  }, async () => {
    await using sandbox = new Sandbox()
    const anchor = sandbox.path('anchor')
    const more = ['--anchor', anchor]
    const first = await sandbox.manager('m', '127.0.0.1:0', { more })
    await create(first, 'yesterday')
    await first.process.kill('SIGTERM')
    const copy = sandbox.path('copy')
    copyData(first.data, copy)

    const second = await sandbox.manager('m', '127.0.0.1:0', { more })
    await create(second, 'today')
    // Killed: what was acknowledged is anchored all the same.
    await second.process.kill('SIGKILL')
    rmSync(first.data, { recursive: true })
    copyData(copy, first.data)

    const start = ['manager', '--data', first.data, '--listen', '127.0.0.1:0', '--json', ...more]
    const refused = await run(start)
    expect(refused.code).toBe(1)
    const { error } = JSON.parse(refused.stdout.trim().split('\n').at(-1) ?? '') as {
      readonly error: { readonly code: string; readonly message: string }
    }
    expect(error.code).toBe('ROLLED_BACK')
    const epoch = /epoch (\d+)/.exec(error.message)?.[1] ?? ''
    expect(epoch).not.toBe('')
    expect(error.message).toMatch(new RegExp(`--accept-rolled-back-log ${epoch} .*what was written since is lost`))
    expect((await run([...start, '--accept-rolled-back-log', '77'])).stderr).toContain('ROLLED_BACK')

    const accepted = [...more, ...acceptanceIn(error.message)]
    const third = await sandbox.manager('m', '127.0.0.1:0', { more: accepted })
    expect(await names(third)).toEqual(['yesterday'])
    await create(third, 'tomorrow')
    await third.process.kill('SIGTERM')
    // The old copy is older than what came after it, too, and the word of yesterday accepts nothing any more.
    rmSync(first.data, { recursive: true })
    copyData(copy, first.data)
    const { stderr } = await run([...start, '--accept-rolled-back-log', epoch])
    expect(stderr).toContain('ROLLED_BACK')

    const values = { '10.0.0.1:4242': '127.0.0.1:0', FILE: anchor, EPOCH: acceptanceIn(stderr)[1]! }
    const printed = argumentsIn(page('operations/recovery.md'), 'manager [^`]*--anchor', values)
    await sandbox.start(printed.with(printed.indexOf('--data') + 1, first.data)).wait('ready')
    expect(await names(first)).toEqual(['yesterday'])
  })

  it('gets an anchor for its existing log, as the refusal and the page say', { timeout: 60_000 }, async () => {
    await using sandbox = new Sandbox()
    const first = await sandbox.manager('m')
    await create(first, 'kept')
    await first.process.kill('SIGTERM')
    const more = ['--anchor', sandbox.path('anchor')]
    const { stderr } = await run(['manager', '--data', first.data, '--listen', '127.0.0.1:0', ...more])
    expect(stderr).toContain('ANCHOR_EMPTY')
    const printed = acceptanceIn(page('../../examples/recipes/own-log.md').split('to an existing log')[1]!)
    expect(acceptanceIn(stderr)).toEqual(printed)
    await (await sandbox.manager('m', '127.0.0.1:0', { more: [...more, ...printed] })).process.kill('SIGTERM')
    expect(await names(await sandbox.manager('m', '127.0.0.1:0', { more }))).toEqual(['kept'])
  })

  it("refuses to start if a data directory with autolock was replaced by another cluster's directory without autolock", {
    timeout: 60_000,
  }, async () => {
    await using sandbox = new Sandbox()
    const more = ['--anchor', sandbox.path('anchor')]
    const first = await sandbox.manager('m', '127.0.0.1:0', { more })
    await first.call('autolock/on')
    await first.process.kill('SIGTERM')
    const other = await sandbox.manager('other')
    await other.process.kill('SIGTERM')
    rmSync(first.data, { recursive: true })
    copyData(other.data, first.data)
    const refused = await run(['manager', '--data', first.data, '--listen', '127.0.0.1:0', ...more])
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('LOG_FOREIGN') as string })
  })

  it('refuses invalid values and combinations of the anchor options', async () => {
    await using sandbox = new Sandbox()
    const start = ['manager', '--data', sandbox.path('m'), '--listen', '127.0.0.1:0']
    const wrong = [
      ['--accept-rolled-back-log', '1'],
      ['--anchor', sandbox.path('a'), '--accept-rolled-back-log', 'x'],
      ['--anchor', sandbox.path('a'), '--engine', 'etcd', '--etcd', 'https://127.0.0.1:1'],
    ]
    for (const more of wrong) expect((await run([...start, ...more])).code).toBe(2)
  })
})
