import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { COMMANDS, environmentIn, type Runtime } from '../../../../test/peers/support/runtimes.ts'

export { COMMANDS, environmentIn, RUNTIME_PACKAGES, type Runtime } from '../../../../test/peers/support/runtimes.ts'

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
