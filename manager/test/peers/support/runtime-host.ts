import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

const BUN = `@oven/bun-linux-${process.arch === 'x64' ? 'x64' : 'aarch64'}`
const DENO = `@deno/linux-${process.arch}-glibc`

/** The packages of npm that have the two runtimes. */
export const RUNTIME_PACKAGES: readonly string[] = [`${BUN}@1.5.0`, `${DENO}@2.9.10`]

export const COMMANDS = {
  Node: [process.execPath],
  Bun: [`node_modules/${BUN}/bin/bun`, '--no-install'],
  Deno: [`node_modules/${DENO}/deno`, 'run', '--allow-all'],
} as const

export type Runtime = keyof typeof COMMANDS

/** Neither runtime may call home, or write outside the project. */
export const environmentIn = (project: string): NodeJS.ProcessEnv => ({
  PATH: '/usr/bin:/bin',
  HOME: project,
  DENO_DIR: join(project, 'deno'),
  DENO_NO_UPDATE_CHECK: '1',
  DO_NOT_TRACK: '1',
})

/** A process that runs `in-runtime.mjs`. */
export interface RuntimeHost {
  readonly run: <Result = unknown>(step: string, ...values: unknown[]) => Promise<Result>
  readonly close: () => Promise<void>
}

interface Answer {
  readonly id: number
  readonly value?: unknown
  readonly error?: object
}

/** Starts a host in a project that has `leastwise` and {@link RUNTIME_PACKAGES}. */
export function startRuntimeHost(project: string, runtime: Runtime): RuntimeHost {
  const file = `in-${runtime}.mjs`
  copyFileSync(join(import.meta.dirname, 'in-runtime.mjs'), join(project, file))
  const [command, ...flags] = COMMANDS[runtime]
  // The host inherits two descriptors, which no task may get.
  const script = 'exec "$@" 7<package.json 8<package.json'
  const child = spawn('/bin/sh', ['-c', script, 'sh', command, ...flags, file], {
    cwd: project,
    env: environmentIn(project),
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  const waiting: ((answer: Answer) => void)[] = []
  createInterface(child.stdout).on('line', (line) => {
    const answer = JSON.parse(line) as Answer
    waiting[answer.id]?.(answer)
  })
  child.stdin.on('error', () => undefined)
  return {
    run: async <Result>(step: string, ...values: unknown[]) => {
      const answered = new Promise<Answer>((resolve) => {
        child.stdin.write(`${JSON.stringify({ id: waiting.push(resolve) - 1, step, values })}\n`)
      })
      const ended = exited.then(() => ({ value: null, error: { message: `${runtime} has exited` } }))
      const { value, error } = await Promise.race([answered, ended])
      if (error !== undefined) throw Object.assign(new Error(), error)
      return value as Result
    },
    close: async () => {
      child.kill('SIGKILL')
      await exited
    },
  }
}
