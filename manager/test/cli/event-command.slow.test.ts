import { Readable, Writable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../../test/support/until.ts'
import { runCommandLine } from '../../packages/cli/src/command-line.ts'
import { type Manager, Sandbox } from '../cluster/support/cluster-processes.ts'
import { answerOf, operate, refusalCode } from '../cluster/support/operator-command.ts'

describe('the events command', () => {
  let sandbox: Sandbox
  let manager: Manager
  beforeAll(async () => {
    sandbox = new Sandbox()
    manager = await sandbox.manager()
  })
  afterAll(async () => {
    await sandbox[Symbol.asyncDispose]()
  })

  it('prints the same events that the manager process prints, but omits join tokens', async () => {
    const printed = manager.process.events
    expect(printed.map(({ event }) => event)).toContain('ready')
    const lines = answerOf(await operate(['events', '--data', manager.data, '--json']), (text) => text)
    const told = lines.trimEnd().split('\n')
    expect(told.map((line) => JSON.parse(line) as unknown).slice(0, printed.length)).toEqual(printed)
    expect(lines).not.toContain('SWMTKN')
    const words = answerOf(await operate(['events', '--data', manager.data]), (text) => text)
    expect(words).toMatch(/^\d{4}-\d\d-\d\dT[\d:.]+Z ready {16}clusterId=/m)
    expect(words.trimEnd().split('\n')).toHaveLength(told.length)
  })

  it('exits without an error when the process that reads the output closes the pipe', async () => {
    const errors: string[] = []
    const stdout = new Writable({
      write: (_chunk, _encoding, done) => {
        done(Object.assign(new Error('nobody reads'), { code: 'EPIPE' }))
      },
    }).on('error', () => undefined)
    const stderr = new Writable({
      write: (chunk: Buffer, _encoding, done) => {
        errors.push(chunk.toString())
        done()
      },
    })
    const args = ['events', '--follow', '--data', manager.data]
    expect(await runCommandLine(args, { stdin: Readable.from([]), stdout, stderr })).toBe(0)
    expect(errors).toEqual([])
  })

  it('with --follow, prints events until the manager stops, even while the manager is locked', async () => {
    answerOf(await manager.operate(['autolock', 'on']))
    await manager.process.kill('SIGTERM')
    const again = sandbox.start(['manager', '--data', manager.data, '--listen', '127.0.0.1:0'])
    await again.wait('locked')
    const follower = sandbox.start(['events', '--follow', '--data', manager.data])
    await follower.wait('locked')
    await again.kill('SIGTERM')
    const { code, stdout, stderr } = await follower.ended
    expect(code).toBe(1)
    expect(stderr).toContain('MANAGER_NOT_RUNNING')
    expect(stdout).not.toContain('INTERNAL')
    await until('nobody answers', async () =>
      refusalCode(await operate(['events', '--data', manager.data, '--json'])).startsWith('MANAGER_NOT_RUNNING'),
    )
  })
})
