import { spawn, spawnSync } from 'node:child_process'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { connect, createServer as createTcpServer } from 'node:net'
import { basename, dirname, join } from 'node:path'
import { pipeline } from 'node:stream'
import { compileFunction } from 'node:vm'
import { createCsr } from 'leastwise/identity'
import { type Ca, createNodeKey, exportPrivateKey, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it, onTestFinished } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { machineClock } from '../../support/machine-clock.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openssl } from '../support/openssl.ts'

const PYTHON = process.env['WORKER_PYTHON'] ?? '/usr/bin/python3'
const EXAMPLE = join(import.meta.dirname, '../../../examples/python-worker')
const HAS_PYTHON = spawnSync(PYTHON, ['-c', 'import cryptography']).status === 0
const PATIENT = { timeout: 60_000 }
const MINUTE_MS = 60_000
const ROGUE_ID = 'r'.repeat(25)

type State = Readonly<Record<'chain' | 'key' | 'roots', string>>

/** A server whose certificates last an hour. */
async function openServer(clock = machineClock(), root: { root?: string; key?: string } = {}) {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey(), clock }
  const ca = await openCa({ ...shared, ...root, lifetimeMs: 60 * MINUTE_MS })
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const events: string[] = []
  const secrets = await openSecrets({ ...shared, ca, onEvent: ({ event }) => void events.push(event) })
  const me = await openIdentity({ ...shared, store: memoryStore(), ca })
  const port = await freePort()
  const listen = () => me.serveHttps({ tokens, secrets }).listen(port, '127.0.0.1')
  let server = listen()
  const stop = (): void => server.close().closeAllConnections()
  onTestFinished(async () => {
    stop()
    for (const block of [me, secrets, tokens, ca]) await block.close()
  })
  const { token } = await tokens.create({ role: 'worker', zone: 'pay' })
  const restart = (): void => void (server = listen())
  return { ca, tokens, secrets, me, events, token, stop, restart, url: `https://127.0.0.1:${port}` }
}

/** A server with a certificate of `ca`. Without a response for the route, it refuses its client with `code`. */
async function openRogue(
  ca: Ca,
  role: 'manager' | 'worker',
  responses: Record<string, object> = {},
  code: unknown = 'NODE_EVICTED',
) {
  const [signer, port] = [createNodeKey(), await freePort()]
  const cert = await ca.sign(await createCsr(signer), { nodeId: ROGUE_ID, role })
  const key = createPrivateKey({ key: Buffer.from(exportPrivateKey(signer)), format: 'der', type: 'pkcs8' })
  const routes = new Set<string>()
  const server = createServer({ cert, key: key.export({ format: 'pem', type: 'pkcs8' }) }, (request, response) => {
    const route = basename(request.url!)
    routes.add(route)
    response.writeHead(route in responses ? 200 : 403).end(JSON.stringify(responses[route] ?? { code }))
  }).listen(port, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  return { routes, url: `https://127.0.0.1:${port}` }
}

function startWorker(
  directory: string,
  urls: readonly string[],
  { token = '', aheadMinutes = 0, alarmSeconds = 0 } = {},
) {
  const ahead = `import runpy, time; now = time.time; time.time = lambda: now() + ${aheadMinutes * 60}`
  const early = `import runpy, signal; alarm = signal.alarm; signal.alarm = lambda s: alarm(min(s, ${alarmSeconds}))`
  const prelude = alarmSeconds === 0 ? ahead : early
  const program =
    aheadMinutes + alarmSeconds === 0
      ? ['worker.py']
      : ['-c', `${prelude}; runpy.run_path("worker.py", None, "__main__")`]
  const args = ['-B', ...program, join(directory, 'state'), join(directory, 'tmpfs'), ...urls]
  const child = spawn(PYTHON, args, { cwd: EXAMPLE, env: { LEASTWISE_TOKEN: token } })
  const exited = once(child, 'close').then(([code]) => code as number | null)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)))
  const kill = async (signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> => {
    child.kill(signal)
    return await exited
  }
  onTestFinished(async () => {
    await kill()
  })
  const prints = async (text: string): Promise<void> => await expect.poll(() => output, PATIENT).toContain(text)
  return { exited, kill, prints, output: () => output }
}

/** Starts a worker, and waits until it has its first secret. */
async function joinWorker(server: Awaited<ReturnType<typeof openServer>>, ...otherUrls: string[]) {
  const directory = tempDir()
  const worker = startWorker(directory, [server.url, ...otherUrls], { token: `${server.token}\r\n` })
  await worker.prints('joined as')
  const { nodeId } = (await server.ca.nodes()).find(({ zone }) => zone === 'pay')!
  const [file, stateFile] = [join(directory, 'tmpfs', nodeId, 'backup/password'), join(directory, 'state/state.json')]
  const receives = async (value: string | Buffer): Promise<void> => {
    await server.secrets.put('db', value)
    await server.secrets.grant({ taskId: 'backup', nodeId, files: { password: 'db' } })
    await expect.poll(() => readFileSync(file, 'hex'), PATIENT).toBe(Buffer.from(value).toString('hex'))
  }
  await receives('first')
  const state = (): State => JSON.parse(readFileSync(stateFile, 'utf8')) as State
  return { ...worker, directory, nodeId, file, stateFile, receives, state }
}

describePeer('the Python worker', HAS_PYTHON ? needs('openssl') : 'no python3-cryptography', () => {
  it('runs by the commands of its README, and leaves no secret behind', async () => {
    const [{ token, url, ca, secrets }, cwd, runtime] = [await openServer(), tempDir(), tempDir()]
    const [start, grant, , test] = blocks(readFileSync(join(EXAMPLE, 'README.md'), 'utf8')).map(({ text }) => text)
    mkdirSync(join(cwd, 'node_modules'))
    symlinkSync(join(EXAMPLE, '../..'), join(cwd, 'node_modules/leastwise'))
    writeFileSync(join(cwd, 'token'), `${token}\n`)
    const env = { PATH: `${dirname(PYTHON)}:/usr/bin:/bin`, XDG_RUNTIME_DIR: runtime }
    // With `exec`, a signal reaches the worker and not the shell.
    const script = start!.replace(/https:\S+/, url).replace(' python3 ', ' exec python3 ')
    const child = spawn('sh', ['-ec', script], { cwd, env })
    onTestFinished(() => void child.kill('SIGKILL'))
    const findWorker = async () => (await ca.nodes()).find(({ zone }) => zone === 'pay')?.nodeId
    await expect.poll(findWorker, PATIENT).toBeDefined()
    const nodeId = (await findWorker())!
    await compileFunction(`return (async () => { ${grant} })()`, ['secrets', 'nodeId']).call(null, secrets, nodeId)
    const file = join(runtime, 'secrets', nodeId, 'backup/password')
    await expect.poll(() => readFileSync(file, 'utf8'), PATIENT).toBe('s3cret')
    child.kill()
    expect(await once(child, 'exit')).toEqual([0, null])
    expect([file, join(cwd, 'state/state.json')].map(existsSync)).toEqual([false, true])
    // The last block would start this test again.
    expect(test).toContain(
      `--config tools/test/vitest.peers.config.ts test/peers/examples/${basename(import.meta.filename)}`,
    )
  })

  it('receives, replaces and removes a secret, and stops without its files at its own eviction', async () => {
    const server = await openServer()
    const worker = await joinWorker(server)
    await worker.receives(Buffer.from('fbfffe00', 'hex'))
    expect([worker.file, worker.stateFile].map((path) => statSync(path).mode & 0o777)).toEqual([0o600, 0o600])
    await server.secrets.release('backup')
    await expect.poll(() => existsSync(join(worker.file, '..')), PATIENT).toBe(false)
    await worker.receives('granted again')
    await server.ca.evict(worker.nodeId)
    expect(await worker.exited).toBe(3)
    expect(readdirSync(join(worker.directory, 'tmpfs'))).toEqual([])
    const second = startWorker(tempDir(), [server.url], { token: server.token })
    expect(await second.exited).toBe(1)
    await second.prints('TOKEN_EXHAUSTED')
  })

  it('sends its token neither to a man in the middle, whichever root he shows, nor to a malicious worker', async () => {
    const [{ ca, token, url }, foreign] = [await openServer(), await openServer()]
    const rogues = [
      await openRogue(foreign.ca, 'manager', { trust: { trustBundle: foreign.ca.trustBundle } }),
      await openRogue(foreign.ca, 'manager', { trust: { trustBundle: ca.trustBundle } }),
      await openRogue(ca, 'worker', { trust: { trustBundle: ca.trustBundle } }),
    ]
    await startWorker(tempDir(), [...rogues.map((rogue) => rogue.url), url], { token }).prints('joined as')
    expect(rogues.map(({ routes }) => [...routes])).toEqual([['trust'], ['trust'], ['trust']])
  })

  it("prints a server's refusal only if it is a plain code, and then tries the next server", async () => {
    const { ca, token, url } = await openServer()
    const trust = { trustBundle: ca.trustBundle }
    const codes = ['\u001b[2Jforged', 'TOKEN_EXPIRED\nforged', ['forged']]
    const rogues = await Promise.all(codes.map((code) => openRogue(ca, 'manager', { trust }, code)))
    const worker = startWorker(tempDir(), [...rogues.map((rogue) => rogue.url), url], { token })
    await worker.prints('the server has refused without a valid code')
    await worker.prints('joined as')
    expect(worker.output()).not.toContain('forged')
  })

  it('keeps its files during an outage, and restarts during one without a token', async () => {
    const server = await openServer()
    const worker = await joinWorker(server)
    server.stop()
    await worker.prints('Connection refused')
    expect(readFileSync(worker.file, 'utf8')).toBe('first')
    server.restart()
    await worker.receives('after the outage')
    expect(await worker.kill('SIGTERM')).toBe(0)
    expect(existsSync(worker.file)).toBe(false)
    server.stop()
    await startWorker(worker.directory, [server.url]).prints('Connection refused')
    server.restart()
    await worker.receives('after the restart')
  })

  it('receives secrets and restarts on a full disk, and removes its files when its terminal closes', async () => {
    const server = await openServer()
    const worker = await joinWorker(server)
    symlinkSync('/dev/full', join(worker.directory, 'state/state.new'))
    await openRogue(server.ca, 'worker')
    await server.ca.evict(ROGUE_ID)
    await worker.prints('No space left')
    await worker.receives('on a full disk')
    expect(await worker.kill('SIGHUP')).toBe(0)
    expect(existsSync(worker.file)).toBe(false)
    startWorker(worker.directory, [server.url])
    await worker.receives('after the restart')
  })

  it('writes the other files if one has no room, and restores a removed file at its next poll', async () => {
    const server = await openServer()
    const worker = await joinWorker(server)
    symlinkSync('/dev/full', join(worker.file, '../../.new'))
    await server.secrets.grant({ taskId: 'pair', nodeId: worker.nodeId, files: { a: 'db', b: 'db' } })
    await worker.prints('pair/a: [Errno 28]')
    await worker.prints('pair/b\n')
    rmSync(worker.file)
    // An eviction ends the poll, and changes no secret.
    await openRogue(server.ca, 'worker')
    await server.ca.evict(ROGUE_ID)
    await worker.prints('pair/a\n')
    await expect.poll(() => readFileSync(worker.file, 'utf8'), PATIENT).toBe('first')
  })

  it('renews with a fresh key after a change of its role, and before its certificate expires', async () => {
    const server = await openServer()
    const worker = await joinWorker(server)
    const keyOf = () => new X509Certificate(worker.state().chain).publicKey.export({ format: 'jwk' }).x
    const first = keyOf()
    await server.ca.setRole(worker.nodeId, 'manager')
    await worker.prints('renewed\n')
    await worker.kill()
    const second = keyOf()
    await startWorker(worker.directory, [server.url], { aheadMinutes: 49 }).prints('renewed\n')
    expect(new Set([first, second, keyOf()]).size).toBe(3)
    await worker.receives('after the renewals')
  })

  it.each(['no', 'a'])('keeps its id after its expiry, with %s lost response to a renewal', async (lost) => {
    const clock = machineClock(-55 * MINUTE_MS)
    const server = await openServer(clock)
    const worker = await joinWorker(server)
    await worker.kill()
    if (lost === 'a') {
      const before = worker.state()
      writeFileSync(worker.stateFile, JSON.stringify({ ...before, renew_at: 0 }))
      const renewing = startWorker(worker.directory, [server.url])
      await renewing.prints('renewed\n')
      await renewing.kill()
      writeFileSync(worker.stateFile, JSON.stringify({ ...before, next_key: worker.state().key }))
    }
    clock.skip(65 * MINUTE_MS)
    await server.me.renewNow()
    await startWorker(worker.directory, [server.url], { aheadMinutes: 10 }).prints('renewed after the expiry')
    await worker.receives('after the expiry')
  })

  it('joins during a root rotation, follows another one, and then trusts only the last root', async () => {
    const server = await openServer()
    await openRogue(server.ca, 'worker') // It delays the first rotation.
    await server.ca.rotateRoot()
    const second = server.ca.nextRoot
    await server.me.renewNow()
    const worker = await joinWorker(server)
    await worker.prints('confirmed the new root')
    await server.ca.evict(ROGUE_ID)
    await expect.poll(() => worker.state().roots, PATIENT).toBe(second)
    await server.ca.rotateRoot()
    const third = server.ca.nextRoot
    await expect.poll(() => worker.state().roots, PATIENT).toBe(third)
    expect(server.ca.trustBundle).toBe(third)
    await worker.receives('after the rotations')
  })

  it('keeps its id, and takes the new root, if it has expired and missed a whole rotation', async () => {
    const clock = machineClock(-55 * MINUTE_MS)
    const server = await openServer(clock)
    const worker = await joinWorker(server)
    await worker.kill()
    clock.skip(65 * MINUTE_MS)
    await server.ca.rotateRoot()
    await expect.poll(() => server.ca.nextRoot, PATIENT).toBeNull()
    await server.me.renewNow()
    await startWorker(worker.directory, [server.url], { aheadMinutes: 10 }).prints('took the root of a missed rotation')
    expect(worker.state().roots).toBe(server.ca.trustBundle)
    await worker.receives('after the rotation')
  })

  it.each(['rsa:2048', 'ed25519'])(
    'works with an imported %s root without a key usage, and leaves it',
    async (type) => {
      const [root, key] = [join(tempDir(), 'root.pem'), join(tempDir(), 'root.key')]
      await openssl(
        'req',
        '-x509',
        '-newkey',
        type,
        '-nodes',
        '-days',
        '99',
        '-subj',
        '/CN=own',
        '-keyout',
        key,
        '-out',
        root,
      )
      const imported = { root: readFileSync(root, 'utf8').replaceAll('\n', '\r\n'), key: readFileSync(key, 'utf8') }
      const server = await openServer(machineClock(), imported)
      const worker = await joinWorker(server)
      await server.ca.rotateRoot()
      await worker.prints('dropped the old root')
      await worker.receives('after the rotation')
    },
  )

  it.each(['evicted', 'demoted'])('sends no request to a server that is %s, also after a restart', async (how) => {
    const server = await openServer()
    const rogue = await openRogue(server.ca, 'manager')
    const worker = await joinWorker(server, rogue.url)
    await (how === 'evicted' ? server.ca.evict(ROGUE_ID) : server.ca.setRole(ROGUE_ID, 'worker'))
    await worker.receives('with the list')
    server.stop()
    await worker.prints(`${rogue.url}: the server is evicted`)
    await worker.kill()
    server.restart()
    await startWorker(worker.directory, [rogue.url, server.url]).prints(`${rogue.url}: the server is evicted`)
    await worker.receives('from the honest server')
    expect([...rogue.routes]).toEqual([])
  })

  it('moves to another server when its own server is evicted', async () => {
    const [server, port] = [await openServer(), await freePort()]
    await using other = await openIdentity({ store: memoryStore(), ca: server.ca })
    await using _listening = other.serveHttps({ secrets: server.secrets }).listen(port, '127.0.0.1')
    const worker = await joinWorker(server, `https://127.0.0.1:${port}`)
    await server.ca.evict(server.me.nodeId)
    await worker.prints(`${server.url}: `)
    await worker.receives('from the other server')
    await worker.kill()
    await startWorker(worker.directory, [server.url]).prints('the server is evicted')
  })

  it('asks for no further set when a balancer changes its server', async () => {
    const [server, second, port] = [await openServer(), await freePort(), await freePort()]
    await using other = await openIdentity({ store: memoryStore(), ca: server.ca })
    await using _listening = other.serveHttps({ secrets: server.secrets }).listen(second, '127.0.0.1')
    const { directory, kill } = await joinWorker(server)
    await kill()
    let polls = 0
    const balancer = createTcpServer((client) => {
      const target = (polls += 1) % 2 === 0 ? second : Number(new URL(server.url).port)
      pipeline(client, connect(target, '127.0.0.1'), client, () => undefined)
    }).listen(port, '127.0.0.1')
    onTestFinished(() => void balancer.close())
    server.events.length = 0
    const worker = startWorker(directory, [`https://127.0.0.1:${port}`])
    // An eviction ends the poll, and changes no secret.
    for (const count of [2, 3, 4, 5]) {
      await expect.poll(() => polls, PATIENT).toBeGreaterThanOrEqual(count)
      await server.ca.evict(String(count).repeat(25))
    }
    await worker.kill()
    expect(server.events.filter((event) => event === 'secrets-sent')).toHaveLength(1)
  })

  it.each([
    ['the true tag', {}, 1],
    ['a number as its tag', { tag: 1 }, 1],
    ['a huge tag', { tag: ['a'.repeat(17_000)] }, 1],
    ['a text as its version', {}, '"1"'],
  ])('drops a forged task with %s at the eviction of its server', async (_, fields, version) => {
    const server = await openServer()
    const { directory, nodeId, kill, file } = await joinWorker(server)
    await kill('SIGTERM')
    const peer = { nodeId, clusterId: server.ca.clusterId }
    const answer = JSON.parse(await server.secrets.assignments(peer, '')) as { set: string; evictions: string }
    const secrets = { ...answer, set: answer.set.replace('"backup"', '"forged"'), ...fields }
    secrets.set = secrets.set.replace(/(?<="valueVersion":)\d+/, String(version))
    const rogue = await openRogue(server.ca, 'manager', { secrets })
    startWorker(directory, [rogue.url, server.url])
    await expect.poll(() => rogue.routes.size, PATIENT).toBe(1)
    await server.ca.evict(ROGUE_ID)
    secrets.evictions = await server.ca.evictions()
    await expect.poll(() => existsSync(file) && !existsSync(join(file, '../../forged')), PATIENT).toBe(true)
  })

  it('leaves a server whose response never ends', async () => {
    const [server, port] = [await openServer(), await freePort()]
    const slow = createServer(server.me.serverOptions(), (_, response) => {
      const timer = setInterval(() => response.write(' '), 100)
      response.on('close', () => clearInterval(timer))
    }).listen(port, '127.0.0.1')
    onTestFinished(() => slow.close().closeAllConnections())
    const options = { token: server.token, alarmSeconds: 2 }
    await startWorker(tempDir(), [`https://127.0.0.1:${port}`, server.url], options).prints('joined as')
  })

  it('exits if no server has the root of its token', async () => {
    const worker = startWorker(tempDir(), [(await openServer()).url], { token: (await openServer()).token })
    expect(await worker.exited).toBe(1)
    await worker.prints('CA_DIGEST_MISMATCH')
  })

  it('applies the sets beside a refused list, and takes the first change of a restored server', async () => {
    const server = await openServer()
    const { directory, nodeId, kill, file } = await joinWorker(server)
    await kill()
    const secrets = { nodeId, tag: '', evictions: 'AAAA', set: '' }
    const worker = startWorker(directory, [(await openRogue(server.ca, 'manager', { secrets })).url])
    /** Each set has a new task, so the worker writes the value that it holds. */
    const valueAfter = async (taskId: string, valueVersion: number): Promise<string> => {
      const changes = [
        { item: { kind: 'secret', secret: { id: 's', valueVersion, value: btoa(`v${valueVersion}`) } } },
        { item: { kind: 'task', task: { taskId, references: [{ secretId: 's', target: 'key' }] } } },
      ]
      Object.assign(secrets, { tag: taskId, set: JSON.stringify({ changes }) })
      await worker.prints(`${taskId}/key\n`)
      return readFileSync(join(file, '../..', taskId, 'key'), 'utf8')
    }
    expect(await valueAfter('before', 9)).toBe('v9')
    expect(existsSync(file)).toBe(false)
    expect(await valueAfter('restored', 3)).toBe('v9')
    expect(await valueAfter('repeated', 3)).toBe('v9')
    expect(await valueAfter('changed', 4)).toBe('v4')
  })

  it('refuses a forged list, an old list and a path outside its directory from a malicious manager', async () => {
    const server = await openServer()
    const old = await server.ca.evictions()
    await server.ca.evict(ROGUE_ID.replace('r', 'x'))
    const { directory, nodeId, kill, file } = await joinWorker(server)
    await kill()
    const evictions = await server.ca.evictions()
    const forged = btoa(atob(evictions).replace(ROGUE_ID.replace('r', 'x'), nodeId))
    for (const [list, taskId, target, message] of [
      [forged, 'backup', 'password', 'no trusted root has signed the list'],
      [old, 'backup', 'password', 'the list is outdated'],
      [evictions, '..', 'outside', 'a task has an unsafe id'],
      [evictions, 'backup', '../../outside', 'a file has an unsafe name'],
    ] as const) {
      const changes = [
        { item: { kind: 'secret', secret: { id: 's', value: btoa(list === evictions ? 'x' : 'first') } } },
        { item: { kind: 'task', task: { taskId, references: [{ secretId: 's', target }] } } },
      ]
      const secrets = { nodeId, tag: 'a', evictions: list, set: JSON.stringify({ changes }) }
      const worker = startWorker(directory, [(await openRogue(server.ca, 'manager', { secrets })).url])
      await worker.prints(message)
      await worker.kill()
    }
    expect([readdirSync(join(directory, 'tmpfs')), readFileSync(file, 'utf8')]).toEqual([[nodeId], 'first'])
  })
})
