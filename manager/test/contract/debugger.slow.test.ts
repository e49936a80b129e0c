import { spawn } from 'node:child_process'
import { mkdirSync, readdirSync } from 'node:fs'
import { connect } from 'node:net'
import { resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { StatusAnswer } from '../../packages/contract/src/answers/health.ts'
import { type Manager, type Running, Sandbox } from '../cluster/support/cluster-processes.ts'

/** A free port in place of the usual one, which another program on this machine may use. */
const PORT = '127.0.0.1:0'
const LISTENING = /ws:\/\/127\.0\.0\.1:(\d+)/g

/** Whether somebody on this machine gets through to a debugger that the process has said to be open. */
async function isOpen(said: string): Promise<boolean> {
  const ports = [...said.matchAll(LISTENING)].map(([, port]) => Number(port))
  const answers = ports.map(
    async (port) =>
      await new Promise<boolean>((done) => {
        const socket = connect(port, '127.0.0.1')
        socket.on('connect', () => {
          socket.destroy()
          done(true)
        })
        socket.on('error', () => {
          done(false)
        })
      }),
  )
  return (await Promise.all(answers)).includes(true)
}

/** After the signal; what it opens or writes would be there before the process does anything else. */
async function isAlive(manager: Manager, signalled: Running, signal: 'SIGUSR1' | 'SIGUSR2' = 'SIGUSR1'): Promise<void> {
  process.kill(signalled.pid, signal)
  for (let turn = 0; turn < 20; turn += 1) expect((await manager.call<StatusAnswer>('status')).state).toBe('ready')
}

describe('the Node.js inspector', () => {
  it('SIGUSR1 does not open the inspector of a manager or a worker', async () => {
    await using sandbox = new Sandbox()
    const env = { NODE_OPTIONS: `--inspect-port=${PORT}` }
    const manager = await sandbox.manager('m', PORT, { env })
    const worker = await sandbox.worker(manager, 'w', { env })
    for (const running of [manager.process, worker.process]) {
      await isAlive(manager, running)
      expect(running.stderr()).not.toMatch(LISTENING)
    }
    expect((await worker.process.kill('SIGTERM')).code).toBe(0)
  })

  it('a manager closes an inspector that NODE_OPTIONS has opened', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager('m', PORT, { env: { NODE_OPTIONS: `--inspect=${PORT}` } })
    expect(manager.process.stderr()).toMatch(LISTENING)
    expect(await isOpen(manager.process.stderr())).toBe(false)
  })

  it('a process signal causes no heap snapshot or diagnostic report, even if NODE_OPTIONS enables these features', async () => {
    await using sandbox = new Sandbox()
    const pictures = sandbox.path('pictures')
    mkdirSync(pictures)
    const NODE_OPTIONS = `--heapsnapshot-signal=SIGUSR2 --report-on-signal --diagnostic-dir=${pictures}`
    const manager = await sandbox.manager('m', PORT, { env: { NODE_OPTIONS }, cwd: pictures })
    await isAlive(manager, manager.process, 'SIGUSR2')
    expect(readdirSync(pictures)).toEqual([])
  })

  it.each(['blocks/commands/bin/log.js', 'blocks/commands/bin/scan-leaks.js'])(
    '%s closes an inspector that NODE_OPTIONS has opened',
    async (command) => {
      const child = spawn(process.execPath, [resolve(import.meta.dirname, '../../..', command), '--help'], {
        env: { ...process.env, NODE_OPTIONS: `--inspect=${PORT}` },
        stdio: ['ignore', 'pipe', 'pipe'],
      })
      let [said, help] = ['', '']
      child.stderr.on('data', (text: Buffer) => {
        said += text.toString()
      })
      // The help is printed after the first lines of the command.
      for await (const text of child.stdout) {
        help += String(text)
        expect(await isOpen(said)).toBe(false)
      }
      expect(help).toContain('usage: leastwise-')
      expect(said).toMatch(LISTENING)
    },
  )
})
