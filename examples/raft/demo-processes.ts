// Starts the programs of this folder for the demo, each as a process of its own.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { extname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const PATIENCE_MS = 60_000

export interface Program {
  child: ChildProcess
  exited: Promise<unknown>
  /** Resolves with the first group of the pattern, when the program has printed it. */
  printed: (pattern: RegExp) => Promise<string>
}

const started: Program[] = []

export async function until<Result>(what: string, ask: () => Promise<Result | undefined | false>): Promise<Result> {
  const deadline = performance.now() + PATIENCE_MS
  while (performance.now() < deadline) {
    const result = await ask()
    if (result !== undefined && result !== false) return result
    await sleep(50)
  }
  throw new Error(`${what} did not happen in time`)
}

export function startProgram(cwd: string, [name, ...args]: string[], settings: Record<string, string>): Program {
  // After a compilation, the files end in .js.
  const file = join(import.meta.dirname, name + extname(import.meta.filename))
  const { PATH, NODE_OPTIONS } = process.env
  const child = spawn(process.execPath, [file, ...args], { cwd, env: { PATH, NODE_OPTIONS, ...settings } })
  let output = ''
  let hasEnded = false
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  const exited = once(child, 'close').then(() => (hasEnded = true))

  function printed(pattern: RegExp): Promise<string> {
    return until(`${pattern} of ${name}`, async () => {
      const match = pattern.exec(output)
      if (match === null && hasEnded) throw new Error(`${name} has ended:\n${output}`)
      return match?.[1]
    })
  }

  const program = { child, exited, printed }
  started.push(program)
  return program
}

export async function stopAllPrograms(): Promise<void> {
  for (const { child, exited } of started.toReversed()) {
    child.kill()
    await exited
  }
}

export async function findFreePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}
