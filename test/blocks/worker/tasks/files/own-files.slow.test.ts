// The option `files` of `task.start`. `task-start.slow.test.ts` has its main path.

import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { Secret, SecretsError } from 'leastwise/secrets'
import { createManualClock, placeSecrets, type StartingTask, type StartOptions } from 'leastwise/secrets/node'
import { describe, expect, it, vi } from 'vitest'
import { createTaskFiles } from '../../../../../blocks/worker/src/tasks/files/task-files.ts'
import { freshRoot } from '../../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../../support/probes.ts'
import { mountSmallDisk } from '../../../../support/small-disk.ts'
import { until } from '../../../../support/until.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

const READ_PIN = 'cat "$LEASTWISE_SECRETS_DIR/pin"'
const LARGE = 'x'.repeat(300_000)

async function setUp(tmpfs = freshRoot()) {
  fs.mkdirSync(tmpfs, { recursive: true, mode: 0o755 })
  const pair = await openLinkedPair()
  const receiver = startReceiver({ identity: pair.identity, tmpfs })
  const begin = async (taskId: string): Promise<StartingTask> => {
    const at = receiver.runs.length
    await pair.grant(taskId)
    return await receiver.started(at)
  }
  const countPins = (): number =>
    spawnSync('find', [tmpfs, '-name', 'pin', '-type', 'f'], { encoding: 'utf8' }).stdout.split('\n').length - 1
  return { ...pair, ...receiver, begin, countPins }
}

async function outputOf({ start }: StartingTask, script: string, options: StartOptions = {}): Promise<string> {
  const { child, exited } = await start('sh', ['-c', script], { stdio: ['ignore', 'pipe', 'ignore'], ...options })
  const [output] = await Promise.all([text(child.stdout!), exited])
  return output.trim()
}

/** Starts a program that prints its file `pin` at each call of `read`. */
async function startReader({ start }: StartingTask, files: NonNullable<StartOptions['files']>) {
  const program = await start('sh', ['-c', `while read -r line; do ${READ_PIN}; done`], { files, stdio: 'pipe' })
  const read = async (): Promise<string> => {
    program.child.stdin?.write('\n')
    return String(await once(program.child.stdout!, 'data'))
  }
  return { ...program, read }
}

describe('the option files', requires('tmpfs', 'namespaces'), () => {
  it('keeps the grant and the files of a sibling from a program, also if it is empty', async () => {
    const tmpfs = freshRoot()
    const task = await (await setUp(tmpfs)).begin('a')
    await startReader(task, { pin: '1234' })
    await task.start('sleep', ['600'])
    const script = `echo seen: $(ls "$LEASTWISE_SECRETS_DIR/") $(cat ${task.directory}/db ${tmpfs}/*/*/db ${tmpfs}/*/*/pin)`
    expect(await outputOf(task, script, { files: {} })).toBe('seen:')
  })

  it('is copied at the call', async () => {
    const task = await (await setUp()).begin('a')
    const [bytes, secret] = [Buffer.from('12'), Secret.copyOf(Buffer.from('34'))]
    const files = new Map<string, Uint8Array | Secret>([
      ['a', bytes],
      ['b', secret],
    ])
    const output = outputOf(task, 'cd "$LEASTWISE_SECRETS_DIR" && cat *', { files })
    bytes.fill(0)
    secret[Symbol.dispose]()
    files.set('c', Buffer.from('56'))
    expect(await output).toBe('1234')
  })

  it('is wiped at the end of the task, after which updateFiles rejects', async () => {
    const { begin, secrets, countPins } = await setUp()
    const program = await startReader(await begin('a'), { pin: '1234' })
    await expect(program.updateFiles?.({ '../pin': '1' })).rejects.toThrowCode('REFERENCE_INVALID')
    expect([await program.read(), countPins()]).toEqual(['1234', 1])
    await secrets.release('a')
    await program.exited
    await expect(program.updateFiles?.({ pin: '1' })).rejects.toThrow('the program or its task has ended')
    expect(countPins()).toBe(0)
  })

  it('leaves no file after a start that fails', async () => {
    const { begin, countPins } = await setUp()
    const { start } = await begin('a')
    const files = { pin: '1234' }
    for (const [options, message] of [
      [{ files: null }, 'task.start: files'],
      [{ files: Promise.resolve(files) }, 'await it'],
      [{ files: [['pin', '1234']] }, 'task.start: files'],
      [{ files: new Map([[1, '1234']]) }, 'a name in files'],
      [{ files: { ...files, port: 80 } }, 'port'],
      [{ files: { ...files, empty: '' } }, 'empty'],
      [{ files: { ...files, '../up': '1' } }, 'name'],
      [{ files, env: { 'a-b': '' } }, 'the variable "a-b"'],
      [{ files, stdio: 'loud' }, 'loud'],
    ] as const) {
      await expect(start('true', [], options as never)).rejects.toThrow(message)
      expect(countPins()).toBe(0)
    }
  })
})

describe('the option files on a small tmpfs under root', requires('root', 'namespaces', 'mount'), () => {
  /** The small tmpfs takes the place of `/dev/shm`. */
  async function setUpSmall() {
    const disk = mountSmallDisk()
    fs.chmodSync(dirname(disk.path), 0o755)
    fs.chmodSync(disk.path, 0o1777)
    return { ...(await setUp(disk.path)), disk }
  }

  it('gives each program a user of its own', async () => {
    const task = await (await setUpSmall()).begin('train')
    const files = { pin: '1234' }
    const users = [await outputOf(task, 'id -u')]
    for (const options of [{ files }, { files }]) users.push(await outputOf(task, 'id -u', options))
    expect(new Set(users).size).toBe(3)
  })

  it('waits for room without touching a running program, whose updateFiles rejects and keeps the former files', async () => {
    const { begin, disk, errors } = await setUpSmall()
    const task = await begin('a')
    const running = await startReader(task, { pin: '1234' })
    disk.fill()
    await expect(running.updateFiles?.({ pin: LARGE })).rejects.toThrowCode('MOUNT_FULL')
    const waiting = outputOf(task, `${READ_PIN} | wc -c`, { files: { pin: LARGE } })
    await until('the report', () => errors.some(({ code }) => code === 'MOUNT_FULL'))
    expect(await running.read()).toBe('1234')
    disk.free()
    expect([await waiting, fs.readFileSync(`${task.directory}/db`, 'utf8')]).toEqual(['300000', 'one'])
  })
})

describe('the option files on a full tmpfs without root', requires('tmpfs'), () => {
  it('empties task.directory only while no program reads it', async () => {
    const clock = createManualClock()
    const stop = new AbortController()
    await using placed = await placeSecrets({ db: 'one' })
    const report = vi.fn<(error: unknown) => void>()
    const files = createTaskFiles({
      placed,
      withValues: async (use) => await use(new Map([['db', 'one']])),
      place: async () => await Promise.reject(new SecretsError('MOUNT_FULL', 'full')),
      clock,
      signal: stop.signal,
      report,
    })
    const reader = await files.provide({ root: undefined, ownValues: undefined })
    const waiting = Promise.allSettled([files.provide({ root: undefined, ownValues: { pin: '1234' } })])
    await until('the report', () => report.mock.calls.length > 0)
    expect(fs.readdirSync(reader.directory)).toEqual(['db'])
    await reader.release()
    await clock.advance(1000)
    await until('the emptying', () => files.isEmptied())
    stop.abort()
    await waiting
    expect(fs.readdirSync(placed.directory)).toEqual([])
  })
})
