import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@leastwise/bench/free-port'
import { QUICK } from '@leastwise/bench/harness'
import type { Area, ValueRow } from '@leastwise/bench/row'
import { openManager } from 'leastwise'
import { startNodes } from './nodes.ts'

const NGINX_START_MS = 500
const GOAL_SECONDS = 60

const nginxConfiguration = (port: number, upstream: number): string => `
  daemon off; master_process off; pid nginx.pid;
  events { worker_connections 16000; }
  http {
    access_log off;
    server {
      listen 127.0.0.1:${port} backlog=4096;
      location / {
        proxy_pass http://127.0.0.1:${upstream};
        proxy_http_version 1.1;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection upgrade;
      }
    }
  }`

/** Measures how soon all nodes behind nginx have a session again, after nginx was killed and started. */
export const proxy: Area = async function* (effort): AsyncGenerator<ValueRow, void, void> {
  const count = effort === QUICK ? 200 : 2000
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-proxy-'))
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const port = await freePort()
  writeFileSync(join(directory, 'nginx.conf'), nginxConfiguration(port, (server.address() as AddressInfo).port))
  const startNginx = (): ChildProcess =>
    spawn('nginx', ['-p', directory, '-c', 'nginx.conf', '-e', 'error.log'], { stdio: 'inherit' })
  const manager = await openManager({ directory: join(directory, 'manager'), url: `http://127.0.0.1:${port}/nodes` })
  manager.http.attach(server)
  let nginx = startNginx()
  const nodes = startNodes()
  try {
    await once(nginx, 'spawn')
    await sleep(NGINX_START_MS)
    const { token } = await manager.tokens.create({ role: 'worker', uses: 2 * count })
    await nodes.prepare(count)
    await nodes.join({ address: manager.address, token })
    await nodes.connect()
    await nodes.connected(count)
    nginx.kill('SIGKILL')
    await nodes.connected(0)
    nginx = startNginx()
    const began = performance.now()
    await nodes.connected(count)
    const value = (performance.now() - began) / 1000
    const job = `${count} nodes back after a restart of nginx`
    yield { job, versus: '', value, unit: 's', atMost: GOAL_SECONDS, median: value, spread: 0 }
  } finally {
    nodes.stop()
    nginx.kill('SIGKILL')
    await manager.close()
    server.close()
    rmSync(directory, { recursive: true, force: true })
  }
}
