// The connections of the agent of `examples/fleet`: through proxies, while it is idle, and to other releases.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect, createServer as createTcpServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { listenForTest, startForwardProxy } from '../../support/forward-proxy.ts'
import { tempDir } from '../../support/temp-dir.ts'
import {
  installFleet,
  logIn,
  type Program,
  startCommand,
  startReplica,
  startSite,
  waitFor,
} from '../support/fleet-example.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres, type TestDatabase, type TestPostgres } from '../support/postgres.ts'
import { startRecorder } from '../support/recorder.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'
import { createNginxCertificate, PASS_WEBSOCKETS, startNginx, startTinyproxy } from '../support/web-proxies.ts'

const LIMIT = { timeout: 2 * BUILD_LIMIT_MS }
const PASSWORD = 'the password of the page'
const HAS_READ = 'service: has read a new secret'

/** Starts the agent that a folder has built, with the token of an install command. */
function startAgent(folder: string, url: string, command: string, variables: Record<string, string> = {}): Program {
  const [FLEET_TOKEN] = /acme:SWMTKN[\w-]+/.exec(command)!
  return startCommand(`exec node ${folder}/dist/agent.mjs`, tempDir(), { FLEET_URL: url, FLEET_TOKEN, ...variables })
}

/** The variables for an agent that sends 40 heartbeats a second. */
function withFastHeartbeats(): Record<string, string> {
  const preload = join(tempDir(), 'fast-heartbeats.cjs')
  writeFileSync(
    preload,
    `const { setInterval } = globalThis
    globalThis.setInterval = (job, ms) => setInterval(job, job.name === 'sendHeartbeat' ? 25 : ms)`,
  )
  return { NODE_OPTIONS: `--require=${preload}` }
}

async function stop(program: Program): Promise<void> {
  program.signal('SIGTERM')
  await program.exitCode
}

async function lastHeartbeat(database: TestDatabase): Promise<unknown> {
  const [machine] = await database.query('SELECT seen_at::text FROM machines')
  return machine?.['seen_at']
}

async function nextHeartbeat(database: TestDatabase): Promise<void> {
  const previous = await lastHeartbeat(database)
  await waitFor('a heartbeat', async () => (await lastHeartbeat(database)) !== previous)
}

/** Passes each connection on to the port that `choosePort` returns at that time. */
async function startRelay(choosePort: () => number): Promise<{ readonly host: string; readonly cut: () => void }> {
  const sockets: Socket[] = []
  const relay = createTcpServer((near) => {
    const far = connect(choosePort(), '127.0.0.1').on('error', () => near.destroy())
    near.on('close', () => far.destroy())
    near.pipe(far).pipe(near)
    sockets.push(near)
  })
  function cut(): void {
    relay.close()
    for (const socket of sockets) socket.destroy()
  }
  return { host: await listenForTest(relay), cut }
}

/** Imitates a NAT. After `forget`, it answers the next bytes of each older connection with a reset. */
async function startNat(port: number) {
  const known = new Set<Socket>()
  let resetCount = 0
  const nat = createTcpServer((near) => {
    const far = connect(port, '127.0.0.1').on('error', () => near.destroy())
    known.add(near)
    near.on('close', () => far.destroy())
    near.on('data', (chunk: Buffer) => {
      if (known.has(near)) return void far.write(chunk)
      resetCount += 1
      near.resetAndDestroy()
    })
    far.pipe(near)
  })
  return { host: await listenForTest(nat), forget: () => known.clear(), resetCount: () => resetCount }
}

const lacks = needs('root', 'curl', 'initdb', 'pgbouncer', 'nginx', 'tinyproxy', 'openssl', 'setpriv') ?? lacksPackage()

describePeer('the connections of the agent of examples/fleet', lacks, () => {
  let project = ''
  let folder = ''
  let postgres: TestPostgres

  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'lw-'))
    postgres = await startPostgres('-c', 'shared_preload_libraries=pg_stat_statements')
    folder = await installFleet(project)
  }, LIMIT.timeout)

  afterAll(async () => {
    await postgres.close()
    rmSync(project, { recursive: true, force: true })
  })

  /** Starts one replica on an empty database, and adds the customer acme with the machine web. */
  async function startWithMachine(serverFolder = folder) {
    const database = await postgres.createDatabase()
    const port = await freePort()
    const origin = `http://127.0.0.1:${port}`
    const variables = { DATABASE_URL: database.url, UNLOCK_KEY: generateUnlockKey(), ADMIN_PASSWORD: PASSWORD }
    const replica = await startReplica(serverFolder, port, variables)
    const admin = await logIn(origin, PASSWORD)
    await admin.post('/customers', { customer: 'acme', secret: 'correct horse' })
    return { database, port, origin, variables, replica, admin, command: await admin.addMachine('web', 'acme') }
  }

  it('opens no connection while it is idle', LIMIT, async () => {
    const { database, port, command } = await startWithMachine()
    const recorder = await startRecorder(`127.0.0.1:${port}`)
    await startAgent(folder, `http://${recorder.host}`, command).waitFor(HAS_READ)
    await nextHeartbeat(database)
    const connectionsBefore = recorder.sent().length
    await nextHeartbeat(database)
    expect(recorder.sent()).toHaveLength(connectionsBefore)
  })

  it('loses no heartbeat when a NAT has forgotten its connection', LIMIT, async () => {
    const { database, port, command } = await startWithMachine()
    const nat = await startNat(port)
    const agent = startAgent(folder, `http://${nat.host}`, command)
    await agent.waitFor(HAS_READ)
    await nextHeartbeat(database)
    nat.forget()
    await nextHeartbeat(database)
    expect(nat.resetCount()).toBeGreaterThan(0)
    expect(agent.output()).not.toContain('a heartbeat has failed')
  })

  it('costs one query for a heartbeat while it has its task', LIMIT, async () => {
    const { database, origin, admin, command } = await startWithMachine()
    await startAgent(folder, origin, command, withFastHeartbeats()).waitFor(HAS_READ)
    await admin.waitFor('Current secret 1 of 1')
    await database.admin('CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()')
    const sql = `SELECT sum(calls) FILTER (WHERE query LIKE 'UPDATE machines SET node_id%') AS heartbeats,
      sum(calls) AS queries FROM pg_stat_statements WHERE userid = 'app'::regrole`
    await waitFor('100 heartbeats', async () => Number((await database.admin(sql))[0]?.['heartbeats']) >= 100)

    // A replica also makes about eight queries a second by itself. A heartbeat that grants makes six.
    const [counts] = await database.admin(sql)
    expect(Number(counts?.['queries']) / Number(counts?.['heartbeats'])).toBeLessThan(2)
  })

  it(
    'passes a firewall that demands a User-Agent, and follows a redirect only to an address with TLS',
    LIMIT,
    async () => {
      const { origin, port, command } = await startWithMachine()
      const directory = tempDir()
      const trust = { NODE_EXTRA_CA_CERTS: await createNginxCertificate(directory) }
      const [sitePort, oldPort, unsafePort] = [await freePort(), await freePort(), await freePort()]
      const firewall = `if ($http_user_agent = "") { return 403; } proxy_pass http://127.0.0.1:${port}; ${PASS_WEBSOCKETS}`
      await using _site = await startNginx(directory, sitePort, `location / { ${firewall} }`)
      await using _oldSite = await startNginx(
        directory,
        oldPort,
        `return 301 https://127.0.0.1:${sitePort}$request_uri;`,
      )
      await using _unsafeSite = await startNginx(directory, unsafePort, `return 301 ${origin}$request_uri;`)

      const refusing = startAgent(folder, `https://127.0.0.1:${unsafePort}`, command, trust)
      await refusing.waitFor('the application cannot be reached: Protocol "http:" not supported')
      await startAgent(folder, `https://127.0.0.1:${oldPort}`, command, trust).waitFor(HAS_READ)
    },
  )

  describePeer('behind a forward proxy', null, () => {
    it('stops although a refusing proxy keeps the connection open', LIMIT, async () => {
      const { port, command } = await startWithMachine()
      const proxy = await startForwardProxy(407)
      const variables = { HTTPS_PROXY: `http://${proxy.host}`, NODE_USE_ENV_PROXY: '1' }
      const agent = startAgent(folder, `https://127.0.0.1:${port}`, command, variables)
      await agent.waitFor('HTTP/1.1 407')
      agent.signal('SIGTERM')
      expect(await agent.exitCode).toBe(0)
    })

    it('installs itself through tinyproxy, and names a refused login without its password', LIMIT, async () => {
      const directory = tempDir()
      const certificate = await createNginxCertificate(directory)
      const { port, origin, command } = await startWithMachine()
      await using nginx = await startSite(folder, directory, [port, port])
      await using tinyproxy = await startTinyproxy(directory, nginx.port, 'ada:secret')
      const recorder = await startRecorder(`127.0.0.1:${tinyproxy.port}`)
      const site = `https://127.0.0.1:${nginx.port}`
      const variables = { NODE_EXTRA_CA_CERTS: certificate, CURL_CA_BUNDLE: certificate, NODE_USE_ENV_PROXY: '1' }

      const wrongLogin = { ...variables, HTTPS_PROXY: `http://ada:guess@${recorder.host}` }
      const refused = startAgent(folder, site, command, wrongLogin)
      await refused.waitFor('the application cannot be reached')
      await stop(refused)
      expect(refused.output()).toMatch(/ 40[17] /)
      expect(refused.output()).not.toContain('guess')

      const login = { ...variables, HTTPS_PROXY: `http://ada:secret@${recorder.host}` }
      const agent = startCommand(command.replaceAll(origin, site), tempDir(), login)
      await agent.waitFor(HAS_READ)
      const tunnels = recorder.sent().filter((bytes) => String(bytes).includes('200 Connection established'))
      // One tunnel is that of curl.
      expect(tunnels.length).toBeGreaterThan(1)
      expect(agent.output()).not.toContain('NODE_USE_ENV_PROXY')
    })
  })

  it.each([
    [{ HTTPS_PROXY: 'http://PROXY' }, 'to use the proxy in HTTPS_PROXY, set NODE_USE_ENV_PROXY=1'],
    [{ https_proxy: 'http://PROXY', NODE_USE_ENV_PROXY: '0' }, 'in HTTPS_PROXY, set NODE_USE_ENV_PROXY=1'],
    [{ HTTPS_PROXY: 'PROXY' }, 'give HTTPS_PROXY the form http://HOST:PORT'],
    [{ ALL_PROXY: 'http://PROXY', NODE_USE_ENV_PROXY: '1' }, 'give HTTPS_PROXY the form http://HOST:PORT'],
  ])('connects directly with %o, and says how to use the proxy', LIMIT, async (given, advice) => {
    let [proxyConnections, siteConnections] = [0, 0]
    const proxy = await listenForTest(createServer().on('connection', () => (proxyConnections += 1)))
    const site = await listenForTest(createServer().on('connection', () => (siteConnections += 1)))
    const { command } = await startWithMachine()
    const entries = Object.entries<string>(given).map(([name, value]) => [name, value.replace('PROXY', proxy)] as const)
    const agent = startAgent(folder, `https://${site}`, command, Object.fromEntries(entries))
    await agent.waitFor(advice)
    await waitFor('a direct connection', () => siteConnections > 0)
    expect(proxyConnections).toBe(0)
  })

  it('leaves a replica that has lost its database, whose pages the other replica answers', LIMIT, async () => {
    const { database, port, variables, admin, command } = await startWithMachine()
    const toDatabase = await startRelay(() => postgres.port)
    const brokenPort = await freePort()
    const DATABASE_URL = database.url.replace(`127.0.0.1:${postgres.port}`, toDatabase.host)
    await startReplica(folder, brokenPort, { ...variables, DATABASE_URL })
    let nextPort = brokenPort
    const balancer = await startRelay(() => nextPort)
    const agent = startAgent(folder, `http://${balancer.host}`, command)
    await agent.waitFor(HAS_READ)

    nextPort = port
    toDatabase.cut()
    await admin.post('/secret', { customer: 'acme', secret: 'battery staple' })
    await agent.waitFor('a heartbeat was refused with the status 500')
    await nextHeartbeat(database)
    await agent.waitFor(HAS_READ, 2)

    const directory = tempDir()
    const certificate = await createNginxCertificate(directory)
    await using nginx = await startSite(folder, directory, [port, brokenPort])
    const curl = ['--silent', '--include', '--cacert', certificate, '--cookie', 'session=ended']
    // nginx takes the replicas in turn. To refuse a session, a replica needs its database.
    for (let count = 0; count < 4; count++) {
      const answer = startCommand(`curl ${curl.join(' ')} https://127.0.0.1:${nginx.port}/`, directory)
      await answer.exitCode
      expect(answer.output()).toMatch(/^HTTP\/1.1 303 .*Strict-Transport-Security: max-age=31536000/s)
    }
  })

  it('names the remedy for a machine that the application has forgotten, or that has another root', LIMIT, async () => {
    const { database, origin, command } = await startWithMachine()
    const machine = { FLEET_DIRECTORY: join(tempDir(), 'identity') }
    await database.query('DELETE FROM machines')
    const forgotten = startAgent(folder, origin, command, machine)
    await forgotten.waitFor('does not know this machine; stop the agent, delete its directory')
    await stop(forgotten)

    const other = await startWithMachine()
    const stranded = startAgent(folder, other.origin, other.command, machine)
    expect(await stranded.exitCode).toBe(1)
    expect(stranded.output()).toContain(`delete the directory ${machine.FLEET_DIRECTORY}, and run this command again`)
    rmSync(machine.FLEET_DIRECTORY, { recursive: true })
    await startAgent(folder, other.origin, other.command, machine).waitFor(HAS_READ)
  })

  describePeer('beside the last release', lacksFormerRelease(), () => {
    const folders = { former: '', present: '' }

    beforeAll(async () => {
      const formerProject = join(project, 'former')
      await installProject(formerProject, [], await formerRelease())
      folders.present = folder
      folders.former = join(formerProject, 'fleet')
      cpSync(join(formerProject, 'node_modules/leastwise/examples/fleet'), folders.former, { recursive: true })
      // These libraries do not include `leastwise`, which each example takes from its project.
      symlinkSync(join(folder, 'node_modules'), join(folders.former, 'node_modules'))
      execFileSync(process.execPath, ['build.mjs'], { cwd: folders.former })
    }, LIMIT.timeout)

    it.each([
      ['former', 'present'],
      ['present', 'former'],
    ] as const)('works as the %s agent with the %s server', LIMIT, async (agentRelease, serverRelease) => {
      const { database, origin, admin, command } = await startWithMachine(folders[serverRelease])
      const agent = startAgent(folders[agentRelease], origin, command)
      await agent.waitFor(HAS_READ)
      await admin.post('/secret', { customer: 'acme', secret: 'battery staple' })
      await agent.waitFor(HAS_READ, 2)
      await nextHeartbeat(database)
      await admin.waitFor('Online 1 of 1 Current secret 1 of 1')
      expect(agent.output()).not.toContain('heartbeat')
      await admin.removeMachine('web')
      await agent.waitFor('this machine was removed from the fleet')
    })
  })
})
