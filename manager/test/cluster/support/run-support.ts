import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { openManager } from 'leastwise'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

const LEASTWISE = resolve(import.meta.dirname, '../../../packages/cluster/src/leastwise.js')

export const spiffeIdOf = (service: string): string => `spiffe://prod.example/zone/api/service/${service}`

export const sh = (script: string): string[] => ['--', '/bin/sh', '-c', script]

export function isAlive(pid: string): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return false
  }
}

/** A fresh directory in memory that goes away with the test. */
export function memoryDir(): string {
  const directory = mkdtempSync('/dev/shm/run test-')
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

/** Starts a process without a terminal. It is killed at the end of the test. */
export function startCommand([command = '', ...args]: readonly string[]) {
  const child = spawn(command, args, { detached: true, cwd: '/' })
  const seen = { stdout: '', stderr: '' }
  for (const stream of ['stdout', 'stderr'] as const) child[stream].on('data', (data) => (seen[stream] += String(data)))
  let isOver = false
  const ended = once(child, 'close').then(() => {
    isOver = true
    return { code: child.exitCode, ...seen }
  })
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await ended
  })
  /** Waits for output, and returns the groups of the pattern. */
  const printed = async (pattern: RegExp): Promise<string[]> =>
    await until(`the output ${pattern}`, () => {
      const found = pattern.exec(seen.stdout + seen.stderr)
      if (found === null && isOver) throw new Error(`no ${pattern} in ${JSON.stringify(seen)}`)
      return found?.slice(1) ?? null
    })
  return { child, ended, printed }
}

/** Opens a manager that has granted the secret `db` to the zone `api`. */
export async function openRunCluster() {
  const root = tempDir()
  const domain = { trustDomain: 'prod.example', issuer: 'https://id.example' }
  const manager = await openManager({ directory: join(root, 'manager'), listen: '127.0.0.1:0', ...domain })
  onTestFinished(manager.close)
  await manager.secrets.import('db=amber', { grant: { zone: 'api' } })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'api', uses: 10 })
  const { address } = manager
  const commandOf = (args: readonly string[], data = 'node'): string[] => [
    ...[process.execPath, LEASTWISE, 'run', '--data', resolve(root, data), '--join', address, '--token', token],
    ...args,
  ]
  const nodeId = (): string => manager.nodes.list({ role: 'worker' })[0]?.id ?? ''
  return { root, manager, token, nodeId, commandOf, run: (...args: string[]) => startCommand(commandOf(args)) }
}
