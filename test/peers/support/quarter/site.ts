// The machines of one team. Each machine is a folder, and libfaketime gives all their processes one clock.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { program } from '../needs.ts'

const WAIT_LIMIT_MS = 120_000
const PROBE_PAUSE_MS = 200
/** While a probe fails, the clock gains this much in each pause. So a pause of 20 seconds before a retry takes two. */
const HURRY_MS = 2000
/** This is well below the shortest lifetime, so a node that is locked out until its next certificate fails the test. */
const MAX_HURRY_MS = 600_000
/** An idle process notices a move of the clock only when it wakes. */
const STAY_AWAKE = '--import=data:text/javascript,setInterval(()=>{},200).unref()'

export interface Process {
  /** Both output streams. */
  readonly output: () => string
  readonly stdout: () => string
  readonly write: (text: string) => void
  readonly hasEnded: () => boolean
  /** Waits until the output matches, and fails if the process ends first. The clock does not hurry. */
  readonly waitFor: (pattern: RegExp) => Promise<void>
  readonly stop: () => Promise<void>
}

export interface Site {
  /** The variables of all later processes. */
  readonly env: NodeJS.ProcessEnv
  /** Returns the path of a machine's folder, or of a file in it. */
  readonly pathOf: (machine: string, file?: string) => string
  /** Starts Node on a machine. */
  readonly start: (machine: string, args: readonly string[], env?: NodeJS.ProcessEnv) => Process
  /** Runs Node on a machine, and returns what it has printed. It must succeed. */
  readonly run: (machine: string, args: readonly string[], env?: NodeJS.ProcessEnv, input?: string) => Promise<string>
  readonly elapsedMs: () => number
  readonly advance: (ms: number) => void
  /** Repeats a probe until it neither throws nor returns false. */
  readonly until: <Result>(what: string, probe: () => Result | false | Promise<Result | false>) => Promise<Result>
  /** The end of each process's output. */
  readonly describe: () => string
}

function fakeTimeVariables(clockFile: string): NodeJS.ProcessEnv {
  const library = execFileSync(program('faketime'), ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' })
  return { LD_PRELOAD: library.trim(), FAKETIME_TIMESTAMP_FILE: clockFile }
}

function startNode(cwd: string, args: readonly string[], env: NodeJS.ProcessEnv) {
  const child = spawn(process.execPath, args, { cwd, env })
  let output = ''
  let stdout = ''
  let hasEnded = false
  const closed = once(child, 'close').then(() => (hasEnded = true))
  child.stdin.on('error', () => undefined)
  child.stdout.on('data', (chunk: Buffer) => (stdout += String(chunk)))
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)))
  const started: Process = {
    output: () => output,
    stdout: () => stdout,
    write: (text) => void child.stdin.write(text),
    hasEnded: () => hasEnded,
    waitFor: async (pattern) => {
      const deadline = performance.now() + WAIT_LIMIT_MS
      while (!pattern.test(output)) {
        if (hasEnded || performance.now() > deadline) throw new Error(`${cwd} has not printed ${String(pattern)}`)
        await sleep(20)
      }
    },
    stop: async () => {
      child.kill()
      await closed
    },
  }
  return { child, closed, started }
}

export function openSite(): Site {
  const home = tempDir()
  const clockFile = join(home, 'clock')
  let elapsedMs = 0
  function advance(ms: number): void {
    elapsedMs += ms
    writeFileSync(`${clockFile}.next`, `+${Math.round(elapsedMs / 1000)}\n`)
    renameSync(`${clockFile}.next`, clockFile)
  }
  advance(0)

  const env = {
    PATH: '/usr/bin:/bin',
    NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
    ...fakeTimeVariables(clockFile),
  }
  const processes: (ReturnType<typeof startNode> & { readonly machine: string })[] = []
  onTestFinished(async () => {
    for (const { child } of processes) child.kill('SIGKILL')
    for (const { closed } of processes) await closed
  })

  function pathOf(machine: string, file = ''): string {
    mkdirSync(join(home, machine), { recursive: true })
    return join(home, machine, file)
  }

  function launch(machine: string, args: readonly string[], moreVariables?: NodeJS.ProcessEnv) {
    const launched = startNode(pathOf(machine), args, { ...env, ...moreVariables })
    processes.push({ ...launched, machine })
    return launched
  }

  return {
    env,
    pathOf,
    advance,
    elapsedMs: () => elapsedMs,
    // Only the lasting processes must notice each move of the clock at once.
    start: (machine, args, more) => launch(machine, [STAY_AWAKE, ...args], { ...more, FAKETIME_NO_CACHE: '1' }).started,
    run: async (machine, args, more, input) => {
      const { child, closed, started } = launch(machine, args, more)
      child.stdin.end(input)
      await closed
      if (child.exitCode !== 0) throw new Error(`${args.join(' ')} has failed: ${started.output()}`)
      return started.stdout().trim()
    },
    until: async (what, probe) => {
      const deadline = performance.now() + WAIT_LIMIT_MS
      let lastError: unknown
      for (let hurriedMs = 0; performance.now() < deadline; hurriedMs += HURRY_MS) {
        try {
          const result = await probe()
          if (result !== false) return result
        } catch (error) {
          lastError = error
        }
        await sleep(PROBE_PAUSE_MS)
        if (hurriedMs < MAX_HURRY_MS) advance(HURRY_MS)
      }
      throw new Error(`no success with ${what}; the last error is ${String(lastError)}`)
    },
    describe: () =>
      processes
        .slice(-8)
        .map(({ machine, started }) => `--- ${machine}\n${started.output().slice(-900)}`)
        .join('\n'),
  }
}
