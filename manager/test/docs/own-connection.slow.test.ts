import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { openManager } from 'leastwise'
import { io } from 'socket.io-client'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'

const example = readFileSync(new URL('../../examples/dialed-agents/agent.mjs', import.meta.url), 'utf8')

/** Starts the example's agent with `connectionStateRecovery`, and returns its URL. */
async function startRecoveringAgent(password: string): Promise<string> {
  const program = example
    .replace("'agent'", JSON.stringify(tempDir()))
    .replace('new Server(server)', 'new Server(server, { connectionStateRecovery: {} })')
    .replace('5001', '0')
    .replace("'listening'", 'String(server.address().port)')
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    cwd: import.meta.dirname,
    env: { PASSWORD: password },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await exited
  })
  return `http://127.0.0.1:${Number(String(await once(child.stdout, 'data')))}`
}

it("the example's agent refuses a socket that socket.io has restored after an eviction", async () => {
  const password = 'correct-horse'
  const url = await startRecoveringAgent(password)
  await using manager = await openManager({ directory: tempDir(), listen: 'none' })
  const socket = io(url, { transports: ['websocket'], reconnectionDelay: 50 })
  onTestFinished(() => void socket.close())
  manager.acceptSocket(socket, { labels: { url } })
  const { token } = await manager.tokens.create({ role: 'worker', labels: { url } })
  expect(await socket.emitWithAck('enrol', { password, token })).toBe('enrolled')
  expect(await socket.emitWithAck('login', {})).toBe('logged in')
  expect(await socket.emitWithAck('restart', 'web')).toBe('restarted web')

  await manager.nodes.evict(manager.nodes.list({ label: `url=${url}` })[0]!.id)
  await expect.poll(() => socket.recovered).toBe(true)
  expect(await socket.emitWithAck('restart', 'web')).toBe('not allowed')
})
