import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { text } from 'node:stream/consumers'
import { createManualClock, type ReceiveOptions, type StartingTask, type StartOptions } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { NO_ISOLATION_CAPABILITIES } from '../../../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { locateRequest, readRequest } from '../../../../../blocks/worker/src/tasks/programs/program-request.ts'
import { failWith, mockFs } from '../../../../packages/secrets/node/mock-fs.ts'
import { freshRoot } from '../../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { collectWarnings } from '../../../../support/warnings.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

const PIPES: StartOptions = { stdio: ['pipe', 'pipe', 'ignore'] }
const OWN = '$(cat "$LEASTWISE_SECRETS_DIR/db")'

/** Returns a directory that each user may enter. */
function openDirectory(path = tempDir()): string {
  mkdirSync(path, { recursive: true })
  chmodSync(path, 0o755)
  return path
}

async function setUp(options: Partial<ReceiveOptions> = {}) {
  const [app, tmpfs, clock] = [openDirectory(), openDirectory(freshRoot()), createManualClock()]
  const pair = await openLinkedPair(openDirectory(join(app, 'identity')))
  const receiver = startReceiver({ identity: pair.identity, clock, tmpfs, ...options })
  const begin = async (taskId: string): Promise<StartingTask> => {
    const at = receiver.runs.length
    return await pair.grant(taskId).then(async () => await receiver.started(at))
  }
  return { ...pair, ...receiver, app, tmpfs, clock, begin }
}

async function shell({ start }: StartingTask, script: string, options: StartOptions = {}) {
  const program = await start('sh', ['-c', script], { ...PIPES, ...options })
  let output = ''
  program.child.stdout?.on('data', (bytes) => (output += String(bytes)))
  return { ...program, said: async (words: string) => await until(words, () => output.includes(words)) }
}

describe('task.start', requires('namespaces'), () => {
  it('gives a program new values, SIGTERM at the release, its file during the grace, and SIGKILL before the next run', async () => {
    const { secrets, grant, begin, started, clock, runs, tmpfs, identity, stop, ended, errors } = await setUp()
    const script = `trap 'echo bye ${OWN}' TERM; while :; do echo has ${OWN}; read -r line; done`
    const program = await shell(await begin('a'), script)
    await program.said('has one')
    await secrets.put('db', 'two')
    // The next set is applied after the new value.
    await begin('b')
    program.child.stdin?.write('\n')
    await program.said('has two')
    await secrets.release('a').then(async () => await grant('a'))
    await program.said('bye two')
    await begin('c')
    expect(runs.map(({ taskId }) => taskId)).toEqual(['a', 'b', 'c'])
    await expect(runs[0]!.start('true')).rejects.toThrow('aborted')
    await clock.advance(10_000)
    const next = await started(3)
    expect([next.taskId, program.child.signalCode]).toEqual(['a', 'SIGKILL'])

    const stubborn = await shell(next, 'trap "" TERM; echo stays; read -r line')
    await stubborn.said('stays')
    identity.isEvicted = true
    stop.abort()
    expect([await ended, stubborn.child.signalCode, readdirSync(tmpfs), errors]).toEqual(['evicted', 'SIGKILL', [], []])
  })

  it('keeps a task until its last program has ended, and kills its programs at once if run rejects', async () => {
    const outcomes: unknown[] = []
    const run = async (task: StartingTask): Promise<void> => {
      if (task.taskId === 'fails') {
        outcomes.push((await shell(task, 'trap "" TERM; read -r line')).child)
        throw new Error('declined')
      }
      void task.start('true').then(async ({ exited }) => {
        await exited
        // The end of the output can arrive after the release.
        outcomes.push(text((await task.start('sh', ['-c', `echo ${OWN}`], PIPES)).child.stdout!))
      })
    }
    const { grant, released, errors } = await setUp({ run })
    for (const taskId of ['chain', 'fails']) await grant(taskId).then(released)
    expect([await Promise.all(outcomes), errors]).toMatchObject([
      ['one\n', { signalCode: 'SIGKILL' }],
      [{ message: 'declined' }],
    ])
  })

  it('gives a program the option files in place of the grant, updates them, and wipes them at its end', async () => {
    const { secrets, begin, errors } = await setUp()
    const task = await begin('a')
    const script = 'cd "$LEASTWISE_SECRETS_DIR/.."; while read -r line; do echo $line $(ls) $(cat pin); done'
    const program = await shell(task, script, { files: { pin: '1234' } })
    await secrets.put('db', 'two')
    await begin('b')
    program.child.stdin?.write('first\n')
    await program.said('first pin 1234')
    await program.updateFiles?.({ pin: '5678' })
    program.child.stdin?.end('second\n')
    await program.said('second pin 5678')
    await program.exited
    await expect(program.updateFiles?.({ pin: '9' })).rejects.toMatchObject({ code: 'TASK_WITHDRAWN' })
    const plain = await shell(task, `echo has ${OWN}`)
    await plain.said('has two')
    expect(plain.updateFiles).toBeUndefined()
    expect(errors).toEqual([])
  })

  it('passes SIGHUP and the SIGTERM of child.kill to the program, and gives it further streams', async () => {
    const { begin } = await setUp()
    const script = `trap 'echo hup' HUP; trap 'exit 7' TERM; echo three >&3; echo four >&4; while :; do sleep 0.1; done`
    const stdio: StartOptions['stdio'] = ['pipe', 'pipe', 'ignore', 'pipe', 'pipe']
    const { child, exited, signal, said } = await shell(await begin('a'), script, { stdio })
    const heard = await Promise.all([3, 4].map(async (at) => String(await once(child.stdio[at]!, 'data'))))
    expect(heard).toEqual(['three\n', 'four\n'])
    signal('SIGHUP')
    await said('hup')
    expect([child.kill(), await exited, child.kill()]).toEqual([true, { code: 7, signal: null }, false])
  })

  it("hides the identity's directory and each hidden path, and passes on only the given variables", async () => {
    const { app, begin } = await setUp()
    const warnings = collectWarnings()
    for (const file of ['identity/key', '.env', 'open']) writeFileSync(join(app, file), file, { mode: 0o644 })
    const hide = [relative('.', join(app, '.env')), join(app, 'identity/key')]
    const script = 'cat identity/key .env open; echo; env | cut -d= -f1 | grep -vx "PWD\\|SHLVL\\|_" | sort | xargs'
    const options = { ...PIPES, cwd: app, hide, env: { GIVEN: 'a b', UNSET: undefined } }
    const { child } = await (await begin('a')).start('sh', ['-c', script], options)
    expect(await text(child.stdout!)).toBe('open\nGIVEN HOME LEASTWISE_SECRETS_DIR PATH\n')
    expect(warnings()).toEqual([expect.stringContaining('hide its directory')])
  })

  it('names a wrong argument before it starts anything, and reports a command that could not be executed', async () => {
    const { app, begin, errors } = await setUp()
    const { start } = await begin('a')
    writeFileSync(join(app, 'file'), '')
    for (const [given, message] of [
      [[''], 'task.start: command'],
      [['true', 'a b'], 'task.start: args'],
      [['true', [1]], 'task.start: args'],
      [['true', [], { env: { PORT: 80 } }], 'task.start: env'],
      [['true', [], { env: { 'a-b=otter': '' } }], 'the variable "a-b": '],
      [['true', [], { hide: app }], 'task.start: hide'],
      [['true', [], { shell: true }], 'no option "shell"'],
      [['/missing/job --now'], 'the command cannot be used (ENOENT)'],
      [[join(app, 'file')], 'the command cannot be used (EACCES)'],
      [['true', [], { cwd: join(app, 'file') }], `cwd ${app}/file cannot be used (ENOTDIR)`],
      [['true', [], { share: [join(app, 'none')] }], `share ${app}/none cannot be used (ENOENT)`],
      [['true', [], { hide: [join(app, 'none')] }], `${app}/none cannot be used (ENOENT)`],
      [['true', [], { cwd: join(app, 'identity') }], 'is hidden from the program'],
      [['true', [], { cwd: app, hide: ['/'] }], 'is hidden from the program'],
    ] as const)
      await expect(start(...(given as unknown as [string]))).rejects.toThrow(message)
    expect(await (await start('sh', ['-c', 'exit 3'])).exited).toEqual({ code: 3, signal: null })
    expect(errors).toEqual([])
    await start('sh', ['-c', 'missing'])
    await until('the report', () => errors.length > 0)
    expect(errors[0]?.message).toContain('ended with 127')
  })

  it('refuses on a machine that cannot isolate, where a plain run works, and tests the machine again', async () => {
    const { app, begin } = await setUp()
    const restore = mockFs('accessSync', /\/sh$/, failWith('ENOENT'))
    const { start } = await begin('a')
    await expect(start('touch', [join(app, 'ran')])).rejects.toThrowCode('ISOLATION_UNAVAILABLE')
    await expect(start('true')).rejects.toThrow('cannot keep tasks apart on this machine')
    restore()
    expect([(await (await start('true')).exited).code, existsSync(join(app, 'ran'))]).toEqual([0, false])
  })

  it('refuses to hide a path without a namespace, unless its permissions hide it', () => {
    const app = openDirectory()
    const [closed, file] = [join(app, 'closed'), join(app, 'closed/file')]
    writeFileSync(join(openDirectory(closed), 'file'), '', { mode: 0o644 })
    const capabilities = { ...NO_ISOLATION_CAPABILITIES, root: true, levels: ['uid'] } as const
    const locate = (path: string) => locateRequest(readRequest('true', [], { hide: [path] }), capabilities).hide
    for (const path of [closed, file]) expect(() => locate(path)).toThrowCode('ISOLATION_UNAVAILABLE')
    chmodSync(closed, 0o750)
    expect([locate(closed), locate(file)]).toEqual([[closed], [file]])
  })
})

describe('a program under root', requires('tmpfs', 'root', 'namespaces'), () => {
  it.each([
    ['cwd', 0o711, 'touch "$0/report"', 1],
    ['share', 0o755, 'touch "$0/report"', 1],
    ['cwd', 0o755, 'ls', 0],
    ['cwd', 0o777, 'false', 0],
  ])('with a %s of the mode %i and the script %s causes %i warnings', async (option, mode, script, count) => {
    const { begin, errors } = await setUp()
    const warnings = collectWarnings()
    const directory = tempDir()
    chmodSync(directory, mode)
    const task = await begin('build')
    const options = option === 'cwd' ? { cwd: directory } : { share: [directory] }
    for (const each of [script, script, 'true']) await (await task.start('sh', ['-c', each, directory], options)).exited
    expect(warnings().filter((warning) => warning.includes(`cannot write to ${directory} (${option})`))).toHaveLength(
      count,
    )
    expect(errors).toEqual([])
  })

  it('has its directory named also if run removes that directory and throws', async () => {
    const warnings = collectWarnings()
    const cwd = openDirectory(join(openDirectory(), 'build'))
    const run = async ({ start }: StartingTask): Promise<void> => {
      await once((await start('touch', ['report'], { cwd })).child, 'exit')
      rmdirSync(cwd)
      throw new Error('the build has failed')
    }
    await (await setUp({ run })).begin('build')
    await expect.poll(() => warnings().join(), { timeout: 30_000 }).toContain(cwd)
  })
})
