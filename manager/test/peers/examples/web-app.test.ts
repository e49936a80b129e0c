import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createUnlockKey, type Manager, openManager } from 'leastwise'
import { connectManager } from 'leastwise/operator'
import { postgresStore } from 'leastwise/stores'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { startPostgres } from '../../../../test/peers/support/postgres.ts'
import { payloadOf, startRecorder } from '../../../../test/peers/support/recorder.ts'
import { until } from '../../../../test/peers/support/until.ts'
import { createNginxCertificate, PASS_WEBSOCKETS, startTinyproxy } from '../../../../test/peers/support/web-proxies.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const ROOT = resolve(import.meta.dirname, '../../../..')
// Inside the repository, so that the imports resolve.
const PROGRAMS = join(ROOT, `test/dist/web-app-${process.pid}`)
const [FIRST, SECOND] = ['the-heron-stands-in-the-river', 'an-egret-has-taken-its-place-at-dawn']
const WAIT_MS = 90_000

/** Starts a process that ends with the test, and collects its output. */
function start(argv: readonly string[], env: Readonly<Record<string, string>> = {}) {
  const child: ChildProcess = spawn(program('setpriv'), ['--pdeathsig=TERM', ...argv], { env })
  const exited = once(child, 'exit')
  let output = ''
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk: Buffer) => (output += String(chunk)))
  const stop = async (signal: NodeJS.Signals): Promise<void> => {
    child.kill(signal)
    await exited
  }
  onTestFinished(async () => {
    await stop('SIGTERM')
  })
  /** Waits until the process prints the text after this call. */
  const prints = async (text: string): Promise<void> => {
    const from = output.length
    await expect.poll(() => output.slice(from), { timeout: WAIT_MS }).toContain(text)
  }
  return { child, exited, stop, prints, output: () => output }
}

function startExample(name: string, env: Readonly<Record<string, string>>) {
  const source = readFileSync(join(ROOT, 'manager/examples/web-app', name), 'utf8')
  mkdirSync(PROGRAMS, { recursive: true })
  const file = join(PROGRAMS, `${env['PORT'] ?? ''}${name}`)
  writeFileSync(file, source)
  return start([process.execPath, file], env)
}

/** Starts nginx with a worker process, which a reload replaces. */
function startBalancer(directory: string, port: number, hosts: readonly string[]) {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  writeFileSync(
    join(directory, 'nginx.conf'),
    `daemon off; pid nginx.pid; worker_shutdown_timeout 1s; error_log stderr notice; events {}
    http {
      access_log off; ${temporary.join(' ')}
      upstream app { ${hosts.map((host) => `server ${host} max_fails=0;`).join(' ')} }
      server {
        listen 127.0.0.1:${port} ssl; ssl_certificate nginx.pem; ssl_certificate_key nginx.key;
        location / { proxy_pass http://app; }
        location /leastwise { proxy_pass http://app; ${PASS_WEBSOCKETS} }
      }
    }`,
  )
  return start([program('nginx'), '-p', directory, '-c', 'nginx.conf', '-e', 'stderr'])
}

const PEERS = needs('nginx', 'tinyproxy', 'openssl', 'setpriv', 'initdb', 'pgbouncer')

describePeer('the example of a web application, as three replicas behind nginx on PostgreSQL', PEERS, () => {
  it('keeps its agent through killed replicas, a reload and a root rotation, and shows no secret to its peers', async () => {
    const directory = tempDir()
    const postgres = await startPostgres()
    onTestFinished(async () => {
      rmSync(PROGRAMS, { recursive: true, force: true })
      await postgres.close()
    })
    const database = await postgres.createDatabase()
    const [port, certificate, unlockKey] = [
      await freePort(),
      await createNginxCertificate(directory),
      createUnlockKey(),
    ]
    const ORIGIN = `https://127.0.0.1:${port}`
    const ports = [await freePort(), await freePort(), await freePort()]
    const control = join(directory, 'control')
    const startReplicas = async () => {
      const env = { DATABASE_URL: database.pooledUrl, UNLOCK_KEY: unlockKey, ORIGIN, HOST: '127.0.0.1' }
      const replicas = ports.map((own) =>
        startExample('server.mjs', {
          ...env,
          PORT: String(own),
          ...(own === ports[0] ? { SOCKET_DIRECTORY: control } : {}),
        }),
      )
      for (const [at, { child, output }] of replicas.entries()) {
        const ask = async () => {
          expect(child.exitCode, output()).toBeNull()
          return await fetch(`http://127.0.0.1:${ports[at]}/api/jobs`).catch(() => null)
        }
        expect((await until('a replica', WAIT_MS, ask)).status).toBe(401)
      }
      return replicas
    }
    const operate = async <Result>(work: (manager: Manager) => Promise<Result>): Promise<Result> => {
      const pool = new pg.Pool({ connectionString: database.pooledUrl }).on('error', () => undefined)
      await using _ending = { [Symbol.asyncDispose]: async () => await pool.end() }
      await using manager = await openManager({ store: postgresStore(pool), unlockKey, url: `${ORIGIN}/leastwise` })
      return await work(manager)
    }

    const replicas = await startReplicas()
    const recorders = await Promise.all(ports.map(async (own) => await startRecorder(`127.0.0.1:${own}`)))
    const nginx = startBalancer(
      directory,
      port,
      recorders.map(({ host }) => host),
    )
    await nginx.prints('start worker process')
    await using proxy = await startTinyproxy(directory, port, 'agent:hunter2')
    // The command `leastwise --data` uses the same socket.
    const operator = await connectManager({ directory: control })
    await operator.secrets.import(`SMTP_PASSWORD=${FIRST}\n`)
    await operator.secrets.grant('SMTP_PASSWORD', { zone: 'agents' })
    const { token } = await operator.tokens.create({ role: 'worker', zone: 'agents' })
    await operator.close()
    const agent = startExample('agent.mjs', {
      ORIGIN,
      JOIN_TOKEN: token,
      DATA: join(directory, 'agent'),
      HTTPS_PROXY: `http://agent:hunter2@127.0.0.1:${proxy.port}`,
      NODE_EXTRA_CA_CERTS: certificate,
    })
    await agent.prints(`a password of ${FIRST.length} bytes`)
    const [, nodeId = ''] = /agent (\w{25}) has/.exec(agent.output()) ?? []

    await Promise.all(
      replicas.map(async ({ stop }) => {
        await stop('SIGKILL')
      }),
    )
    await operate(async ({ secrets }) => await secrets.update('SMTP_PASSWORD', SECOND))
    await startReplicas()
    const works = `agent ${nodeId} has 0 jobs and a password of ${SECOND.length} bytes`
    await agent.prints(works)

    nginx.child.kill('SIGHUP')
    await nginx.prints('exited with code 0')
    await operate(async ({ ca, root }) => {
      const { fingerprint } = ca.info()
      await root.rotate()
      await root.rotated({ signal: AbortSignal.timeout(WAIT_MS) })
      expect(ca.info().fingerprint).not.toBe(fingerprint)
    })
    await agent.prints(works)

    await operate(async ({ nodes, secrets }) => {
      expect(secrets.versions('SMTP_PASSWORD').map(({ sizeBytes }) => sizeBytes)).toEqual([SECOND.length, FIRST.length])
      expect(nodes.list().map(({ role }) => role)).toEqual(['manager', 'worker'])
      await nodes.evict(nodeId)
    })
    expect(await agent.exited).toEqual([0, null])
    expect(agent.output()).toMatch(/evicted\n$/)

    const sent = recorders.flatMap((recorder) => recorder.sent())
    const tunnels = sent.filter((bytes) => /^(GET \/leastwise|HTTP\/1.1 101)/.test(bytes.toString('latin1', 0, 20)))
    expect(tunnels.length).toBeGreaterThan(4)
    const passedOn = Buffer.concat([...sent, ...tunnels.map(payloadOf)]).toString('latin1')
    const dump = await database.dump()
    expect(dump).toContain('block_records')
    for (const hidden of [FIRST, SECOND, 'SMTP_PASSWORD', token.slice(-25), unlockKey]) {
      expect(passedOn).not.toContain(hidden)
      for (const form of [hidden, Buffer.from(hidden).toString('hex')]) expect(dump).not.toContain(form)
    }
  }, 300_000)
})
