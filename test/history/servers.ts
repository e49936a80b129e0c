// Starts server processes, restarts them after each kill, and records their calls.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import type { Call } from './judge.ts'

/** After these codes a change may have been stored. Each other code is a refusal, which must have no effect. */
const UNSURE = /^(DIED|STORE_FAILED|DISK_FULL|LOG_FAILED)$/
const REFUSALS =
  /^(SECRET_UNKNOWN|NODE_(UNKNOWN|EVICTED)|TOKEN_(EXHAUSTED|REVOKED|UNKNOWN)|CA_DIGEST_MISMATCH|KEY_FILE_WRONG_KEY|KEYS_WRONG|ROTATION_\w+|RENEWALS_TOO_MANY)$/
const RECOVERY_MS = 120_000

type Result = Pick<Call, 'code' | 'message' | 'value'>
export type Send = (key: string | null, name: string, ...args: readonly unknown[]) => Promise<Call>

/** What the servers of one run share. */
export interface Run {
  readonly history: Call[]
  readonly violations: Set<string>
  /** The unlock keys, the newest first. A server starts with the first two. */
  readonly keys: string[]
  readonly tick: () => number
}

export interface Server {
  readonly isOpen: () => boolean
  readonly call: Send
  /** Repeats a call until its outcome is known. */
  readonly insist: Send
  readonly signal: (name: NodeJS.Signals) => void
  readonly kill: () => Promise<void>
}

/** Keeps one process of `server.mjs` running with these settings, until the end of the test. */
export function superviseServer(settings: object, { history, violations, keys, tick }: Run): Server {
  const waiting = new Map<number, (result: Result) => void>()
  let child: ChildProcess
  let exited: Promise<void>
  let [isOpen, isOver, lastFailure] = [false, false, '']

  const kill = async (): Promise<void> => {
    child.kill('SIGKILL')
    await exited
  }
  const call: Send = async (key, name, ...args) => {
    const start = tick()
    const result = await new Promise<Result>((resolve) => {
      waiting.set(start, resolve)
      child.send({ id: start, name, args }, (error) => error && resolve({ code: 'DIED' }))
    })
    waiting.delete(start)
    const isUnsure = UNSURE.test(result.code ?? '')
    const done = { key, name, args, start, end: isUnsure ? Infinity : tick(), ...result }
    history.push(done)
    if (result.code === undefined) return done
    lastFailure = `${name} gives ${result.code}: ${result.message}`
    if (!isUnsure && !REFUSALS.test(result.code)) {
      violations.add(lastFailure)
      await kill()
    }
    return done
  }
  const insist: Send = async (...request) => {
    for (const end = Date.now() + RECOVERY_MS; Date.now() < end && !isOver;) {
      const done = isOpen ? await call(...request) : null
      if (done !== null && done.end < Infinity) return done
      await pause(200)
    }
    throw new Error(`a server does not recover: ${lastFailure}`)
  }
  const supervise = async (): Promise<void> => {
    while (!isOver) {
      child = fork(`${import.meta.dirname}/server.mjs`, [JSON.stringify(settings)], { execArgv: ['--no-warnings'] })
      child.on('message', ({ id, ...result }: Result & { readonly id: number }) => waiting.get(id)?.(result))
      exited = once(child, 'exit').then(([code]) => {
        if (code !== null) violations.add(`a server has ended by itself with ${String(code)}`)
        isOpen = false
        for (const resolve of waiting.values()) resolve({ code: 'DIED' })
      })
      isOpen = (await call(null, 'open', keys.length > 1 ? keys.slice(0, 2) : keys[0])).code === undefined
      await (isOpen ? exited : kill())
      await pause(100)
    }
  }
  void supervise()
  onTestFinished(async () => {
    isOver = true
    await kill()
  })
  return { isOpen: () => isOpen, call, insist, signal: (name) => void child.kill(name), kill }
}
