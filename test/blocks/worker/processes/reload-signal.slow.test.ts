import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { flatten, programsOf, type TaskProcess } from '../../../../blocks/worker/src/processes/process-tree.ts'
import { createReload, takesSignal, tellPrograms } from '../../../../blocks/worker/src/processes/reload-signal.ts'
import { systemProcesses } from '../../../../blocks/worker/src/processes/task-processes.ts'
import { requires } from '../../../support/probes.ts'

it.each(['trap reload HUP', 'trap "save; exit" HUP', 'trap : HUP TERM'])(
  'a reload signal goes to a shell with %j, and not to the subshell that it has just forked',
  (trap) => {
    const shell = (pid: number, children: readonly TaskProcess[]): TaskProcess => ({
      ...{ pid, children, kind: 'shell', words: ['sh', '-c', `${trap}; serve`] },
      handles: (signal) => signal === 'SIGHUP',
      ignores: () => false,
      keepsBlocked: () => false,
      mayBeStarting: false,
    })
    const told: number[] = []
    const processes = { ...systemProcesses, own: { pid: 2, users: [] }, kill: (pid: number) => void told.push(pid) }
    expect(tellPrograms(processes, [shell(10, [shell(11, [])])], 'SIGHUP')).toBe(true)
    expect(told).toEqual([10])
  },
)

it('a reload signal goes to a shell whose trap may end it, and not to a package manager with such an argument', () => {
  const processes = { ...systemProcesses, own: { pid: 2, users: [] }, kill: () => undefined }
  const isTold = (kind: TaskProcess['kind'], name: string): boolean => {
    const facts = { pid: 10, children: [], ignores: () => false, keepsBlocked: () => false, mayBeStarting: false }
    const words = [name, '-c', 'trap "save; exit" HUP; serve']
    return tellPrograms(processes, [{ ...facts, kind, words, handles: (signal) => signal === 'SIGHUP' }], 'SIGHUP')
  }
  expect([isTold('shell', 'sh'), isTold('package-manager', 'npx')]).toEqual([true, false])
})

describe('a reload', requires('bash', 'Linux', 'perl'), () => {
  const PATIENT = { timeout: 30_000, interval: 20 }
  const SERVER = '$| = 1; $SIG{HUP} = sub { print "reload\\n" }; print "up\\n"; sleep 1 while 1'
  /** A program that handles SIGHUP only after it has received SIGUSR1. */
  const LATE = `$| = 1; $SIG{USR1} = sub { $SIG{HUP} = sub { print "late\\n" } }; print "up\\n"; sleep 1 while 1`
  const NODE = 'process.on("SIGHUP", () => console.log("reload")); console.log("up"); setInterval(() => {}, 1000)'

  function fileOf(script: string): string {
    const directory = mkdtempSync(join(tmpdir(), 'reload-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    writeFileSync(join(directory, 'script'), script)
    return join(directory, 'script')
  }

  function start(shell: string, script: string, from: 'argument' | 'file' = 'argument') {
    const child = spawn(shell, from === 'file' ? [fileOf(script)] : ['-c', script], {
      env: { PATH: '/usr/bin:/bin', SERVER, LATE, NODE, EXECUTABLE: process.execPath },
      detached: true,
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    const pid = child.pid ?? Number.NaN
    onTestFinished(() => {
      systemProcesses.kill(-pid, 'SIGKILL')
    })
    let printed = ''
    child.stdout.on('data', (chunk: Buffer) => (printed += chunk.toString()))
    const look = (): readonly TaskProcess[] => programsOf(systemProcesses, { pid, level: 'directory' })
    const find = (word: string): TaskProcess | undefined => flatten(look()).find(({ words }) => words.includes(word))
    const signalled: string[] = []
    const kill = (to: number, signal: NodeJS.Signals): void => {
      signalled.push(flatten(look()).find((one) => one.pid === to)?.words[0] ?? '')
      systemProcesses.kill(to, signal)
    }
    return {
      signalled,
      proceed: createReload({ ...systemProcesses, kill }, look, 'SIGHUP'),
      prints: async (text: string): Promise<void> => {
        await expect.poll(() => printed, PATIENT).toBe(text)
      },
      allSleep: async (): Promise<void> => {
        const sleeps = (one: TaskProcess): boolean => /^State:\s+S/m.test(systemProcesses.read(one.pid, 'status') ?? '')
        await expect.poll(() => flatten(look()).every(sleeps), PATIENT).toBe(true)
      },
      /** Waits for a process that has this word in its command line, and returns its pid. */
      pidOf: async (word: string): Promise<number> => {
        await expect.poll(() => find(word), PATIENT).toBeDefined()
        return find(word)?.pid ?? Number.NaN
      },
    }
  }

  it.each([
    ['sh', 'perl -e "$SERVER"'],
    ['bash', '"$EXECUTABLE" -e "$NODE"'],
  ])('goes to a script of %s with a trap, which passes it on to %s', async (shell, server) => {
    const task = start(shell, `trap 'echo render; kill -HUP $!' HUP; trap : EXIT; ${server} & while :; do wait; done`)
    await task.prints('up\n')
    expect(task.proceed()).toBeNull()
    await task.prints('up\nrender\nreload\n')
    expect(task.signalled).toEqual([shell])
  })

  it.each(['sh', 'bash'])('is complete only after the foreground command of %s has ended', async (shell) => {
    const task = start(shell, 'trap "echo reload" HUP; sleep 700 & while :; do sleep 600; done')
    const foreground = await task.pidOf('600')
    for (const reason of [task.proceed(), task.proceed()]) expect(reason).toMatch(/only after its present command/)
    process.kill(foreground, 'SIGKILL')
    await task.prints('reload\n')
    expect(task.proceed()).toBeNull()
    expect(task.signalled).toEqual([shell])
  })

  it.each([
    ['perl -e "$SERVER" & while :; do wait; done', true],
    ['set -- perl -e "$SERVER"; "$@" & perl -e "sleep 600"; wait', false],
    ['"$(echo cGVybA== | base64 -d)" -e "$SERVER" & while :; do wait; done', true],
    ['perl -e "$SERVER" & sleep 600; wait', false],
  ])('with SIGINT ignored, as in a namespace, is complete for bash with %j: %s', async (script, isComplete) => {
    const task = start('bash', `trap '' INT QUIT; trap : HUP; ${script}`)
    await task.prints('up\n')
    if (!isComplete) await task.pidOf(script.includes('"sleep 600"') ? 'sleep 600' : '600')
    expect(task.proceed() === null).toBe(isComplete)
    expect(task.signalled).toEqual(['bash'])
  })

  it('waits for a second program to handle the signal, and not for helpers', async () => {
    const task = start('sh', 'perl -e "$SERVER" | cat & perl -e "$LATE" & sleep 600')
    await task.prints('up\nup\n')
    expect(task.proceed()).toMatch(/one of the programs/)
    await task.prints('up\nup\nreload\n')
    process.kill(await task.pidOf(LATE), 'SIGUSR1')
    await expect.poll(task.proceed, PATIENT).toBeNull()
    await task.prints('up\nup\nreload\nlate\n')
    expect(task.signalled).toEqual(['perl', 'perl'])
  })

  it.each([
    'timeout --foreground -k 1 1h',
    'trap "exit 129" HUP; trap "exit 143" TERM;',
    'trap "echo bye; exit" HUP;',
    'trap stop HUP INT;',
  ])('skips the wrapper %j, which would end the task', async (before) => {
    const task = start('sh', `${before} perl -e "$SERVER" & wait`)
    await task.prints('up\n')
    expect(task.proceed()).toBeNull()
    await task.prints('up\nreload\n')
    expect(task.signalled).toEqual(['perl'])
  })

  it.each([
    `sh -c 'trap "echo reload" HUP; sleep 600 & echo up; wait'`,
    '(trap "echo reload" HUP; sleep 600 & echo up; wait)',
  ])('does not end a bash with a trap on EXIT around %j', async (inner) => {
    const task = start('bash', `trap "echo end" EXIT; ${inner}; sleep 700`)
    await task.prints('up\n')
    await task.pidOf('600')
    // A signal that arrives before `wait` has begun does not interrupt it.
    await task.allSleep()
    expect(task.proceed()).toBeNull()
    await task.pidOf('700')
    await task.prints('up\nreload\n')
  })

  it.each(['sh', 'bash'])('does not reach the commands that a script file of %s is just starting', async (shell) => {
    const task = start(shell, 'trap exit HUP INT TERM; echo up; while :; do /bin/true | /bin/true; done', 'file')
    await task.prints('up\n')
    for (let look = 0; look < 100; look++) expect(task.proceed()).toMatch(/no program/)
    expect(task.signalled).toEqual([])
  })

  it('goes to a waiting subshell with its own trap, in a script file that cleans up at the signal', async () => {
    const inner = `eval 'tr''ap "echo reload" HUP'; mkfifo "$0.pipe"; echo up; read -r line <>"$0.pipe"`
    const task = start('sh', `trap exit HUP INT TERM; (${inner}) & wait`, 'file')
    await task.prints('up\n')
    await task.allSleep()
    expect(task.proceed()).toBeNull()
    await task.prints('up\nreload\n')
  })

  it('goes to a subshell with its own trap that never waits, in a script file that cleans up at the signal', async () => {
    const inner = 'trap "echo reload" HUP; echo up; while :; do :; done'
    const task = start('sh', `trap exit HUP INT TERM; (${inner}) & wait`, 'file')
    await task.prints('up\n')
    await expect.poll(task.proceed, PATIENT).toBeNull()
    await task.prints('up\nreload\n')
  })

  it('goes to a script that exits at the signal and runs no other program', async () => {
    const task = start('sh', 'trap "exit 0" HUP; echo up; while sleep 0.1; do :; done')
    await task.prints('up\n')
    task.proceed()
    expect(task.signalled).toEqual(['sh'])
  })

  it.each([
    ['sh', `trap 'kill $!; exit 75' HUP`, true],
    ['sh', `trap 'echo told' HUP INT TERM`, true],
    ['sh', 'render() { echo told; }; trap render HUP INT', true],
    ['sh', `for name in HUP USR1; do trap 'echo told' $name; done; trap exit TERM`, true],
    ['bash', `trap : EXIT; for name in HUP USR1; do trap 'echo told' "$name"; done`, true],
    ['bash', `eval "tr""ap : HUP TERM"`, true],
    ['sh', 'stop() { kill $!; }; trap stop HUP INT TERM', false],
    ['sh', `for name in HUP TERM; do trap 'exit 1' $name; done`, false],
    ['bash', `trap 'echo end' HUP EXIT`, false],
  ])('goes to %s with %j if its program does not handle the signal: %s', async (shell, traps, isTold) => {
    const task = start(shell, `${traps}; perl -e "$LATE" & while :; do wait; done`)
    await task.prints('up\n')
    task.proceed()
    expect(task.signalled).toEqual(isTold ? [shell] : [])
  })

  it('signals no process if only timeout catches the signal', async () => {
    const task = start('sh', 'exec timeout 1h perl -e "$LATE"')
    await task.prints('up\n')
    expect(task.proceed()).toMatch(/no program/)
    expect(task.signalled).toEqual([])
  })
})

it.each([
  ['program', 'mongod', true],
  ['program', 'tini', false],
  ['shell', 'sh', false],
] as const)('the %s %s, which only blocks a signal, counts as taking it: %s', (kind, name, isTaken) => {
  const signals = { handles: () => false, ignores: () => false, keepsBlocked: () => true }
  const process = { pid: 10, kind, words: [name], children: [], mayBeStarting: false, ...signals }
  expect(takesSignal(process, 'SIGHUP')).toBe(isTaken)
})
