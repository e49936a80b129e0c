import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, get } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { createUnlockKey } from 'leastwise'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { listenForTest } from '../../../../test/support/forward-proxy.ts'
import {
  COMMANDS,
  environmentIn,
  RUNTIME_PACKAGES,
  type Runtime,
  type RuntimeHost,
  startRuntimeHost,
} from '../support/runtime-host.ts'

const PATIENT = { timeout: 90_000, interval: 200 }
const hosts = {} as Record<Runtime, RuntimeHost>
let project = ''

/** Returns functions that open and call the manager or the agent in a directory. */
function roleIn(runtime: Runtime, directory: string) {
  const run = async <Result>(step: string, ...values: unknown[]) =>
    await hosts[runtime].run<Result>(step, directory, ...values)
  return {
    run,
    call: async <Result>(path: string, ...values: unknown[]) => await run<Result>('call', path, ...values),
    count: async (name: string) =>
      (await run<{ event: string }[]>('events')).filter(({ event }) => event === name).length,
  }
}

async function callWithoutCertificate(port: number): Promise<number | undefined> {
  const request = get({ host: '127.0.0.1', port, rejectUnauthorized: false }).on('error', () => undefined)
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  return response.resume().statusCode
}

/** A network of its own keeps the port of the debugger apart from this machine. */
const IN_NEW_NETWORK = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
const hasNoNewNetwork = spawnSync('unshare', [...IN_NEW_NETWORK, 'true']).status !== 0

async function runAlone(runtime: Runtime, source: string, variables: object = {}) {
  writeFileSync(join(project, 'alone.mjs'), `import { keepDebuggerShut } from 'leastwise'\n${source}`)
  const options = { cwd: project, env: { ...environmentIn(project), PATH: process.env['PATH'], ...variables } }
  return await promisify(execFile)('unshare', [...IN_NEW_NETWORK, ...COMMANDS[runtime], 'alone.mjs'], options)
}

describePeer('the life of a node under Bun and Deno', lacksPackage(), () => {
  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
    await installProject(project, RUNTIME_PACKAGES)
    for (const runtime of ['Node', 'Bun', 'Deno'] as const) hosts[runtime] = startRuntimeHost(project, runtime)
  }, BUILD_LIMIT_MS)
  afterAll(async () => {
    await Promise.all(Object.values(hosts).map(async (host) => await host.close()))
    rmSync(project, { recursive: true, force: true })
  })

  it.for([
    ['Bun', 'Bun', 'intermediate'],
    ['Deno', 'Deno', 'root'],
    ['Deno', 'Deno', 'intermediate'],
    ['Deno', 'Node', 'intermediate'],
  ] as const)(
    'a manager under %s and agents under %s, with certificates from the %s, renew, rotate, restore and evict',
    async ([ofManager, ofAgents, issueFrom]) => {
      const prefix = `${ofManager}-${ofAgents}-${issueFrom}`
      const settings = { unlockKey: createUnlockKey(), issueFrom }
      let manager = roleIn(ofManager, `${prefix}-m`)
      const [agent, sleeper] = [roleIn(ofAgents, `${prefix}-a`), roleIn(ofAgents, `${prefix}-s`)]
      const { address } = await manager.run<{ address: string }>('openManager', settings)
      const { token } = await manager.call<{ token: string }>('tokens.create', {
        role: 'worker',
        zone: 'edge',
        uses: 2,
      })
      const id = await agent.run<string>('openAgent', { managers: [address], token })
      const sleeperId = await sleeper.run<string>('openAgent', { managers: [address], token })
      const deliver = async (word: string): Promise<void> => {
        await manager.call('secrets.import', `word=${word}`, { grant: { zone: 'edge' } })
        for (const one of [agent, sleeper])
          await expect.poll(async () => await one.call('secrets.env'), PATIENT).toEqual({ word })
      }
      const renew = async (): Promise<void> => {
        const before = await agent.count('renewed')
        await manager.call('nodes.renew', id)
        await expect.poll(async () => await agent.count('renewed'), PATIENT).toBeGreaterThan(before)
      }
      await deliver('amber')
      await renew()

      // One agent is switched off until the other has a certificate of the new root.
      await sleeper.call('close')
      const [bundle, renewals] = [await manager.call('trustBundle'), await agent.count('renewed')]
      await manager.call('root.rotate')
      await expect.poll(async () => await agent.count('renewed'), PATIENT).toBeGreaterThan(renewals)
      const port = await agent.run<number>('serveTls')
      expect(await sleeper.run('openAgent', { managers: [address] })).toBe(sleeperId)
      await manager.call('root.rotated')
      expect(await manager.call('trustBundle')).not.toBe(bundle)
      const callAgent = async () => await sleeper.run('callTls', port, 'worker').catch(() => 'refused')
      await expect.poll(callAgent, PATIENT).toBe(sleeperId)
      await deliver('heron')

      // The backup lacks the newest certificate of one agent.
      const { file } = await manager.call<{ file: string }>('backup', join(project, `${prefix}.backup`))
      await renew()
      await manager.call('close')
      manager = roleIn(ofManager, `${prefix}-r`)
      await manager.run('restoreManager', { file, unlockKey: settings.unlockKey })
      const { url } = await manager.run<{ url: string }>('openManager', { ...settings, listen: address })
      await deliver('sesame')
      const upload = await agent.run<string>('postBlob', new URL('/reports', url).href)
      expect(upload).toMatch(new RegExp(`^200 ${id} .*filename="blob".*all is well`, 's'))

      await manager.call('nodes.evict', sleeperId)
      expect(await sleeper.call('closed')).toBe('evicted')
      for (const one of [agent, manager]) await one.call('close')
    },
  )

  it.for([
    ['Bun', 'TCP'],
    ['Bun', 'streams'],
    ['Deno', 'TCP'],
    ['Deno', 'streams'],
  ] as const)(
    'under %s and over %s, a worker of the blocks lives from its join to its eviction',
    async ([runtime, way]) => {
      const name = `${runtime}-${way}`
      const [server, worker] = [roleIn(runtime, `${name}-server`), roleIn(runtime, `${name}-worker`)]
      const settings = { unlockKey: createUnlockKey(), takesStreams: way === 'streams' }
      const port = await server.run<number>('openServer', settings)
      const { token } = await server.call<{ token: string }>('tokens.create', { role: 'worker', zone: 'edge' })
      const script = `trap 'sleep 0.2; say bye; exit' TERM
        say() { echo $1 $(cat "$LEASTWISE_SECRETS_DIR/word" ${project}/${name}-worker/identity.key); }
        while :; do say has; sleep 0.3; done`
      const options = { port, usesStreams: way === 'streams', script }
      const says = async (line: string) =>
        await expect.poll(async () => (await worker.run<string[]>('events')).at(-1), PATIENT).toBe(line)
      const deliver = async (word: string): Promise<void> => {
        await server.call('secrets.put', 'word', word)
        await says(`has ${word}`)
        expect(await worker.call('read')).toBe(word)
      }

      // The program reads its secret, and not the key of its worker.
      const nodeId = await worker.run<string>('openWorker', { ...options, token })
      await server.call('secrets.put', 'word', 'amber', { zones: ['edge'] })
      await server.call('secrets.grant', { taskId: 'shop', nodeId, files: { word: 'word' } })
      await says('has amber')
      expect(await callWithoutCertificate(port)).toBe(403)

      const [certificate, root] = [await worker.call('identity.certificate'), await server.call('ca.trustBundle')]
      await worker.call('identity.renewNow')
      expect(await worker.call('identity.certificate')).not.toBe(certificate)
      await server.call('ca.rotateRoot')
      await expect.poll(async () => await server.call('ca.nextRoot'), PATIENT).toBeNull()
      expect(await server.call('ca.trustBundle')).not.toBe(root)
      await deliver('heron')

      await server.call('close')
      await server.run('openServer', { ...settings, port })
      await deliver('otter')

      // A stopped program has time to end, and starts again with its worker.
      await worker.call('close')
      await says('bye otter')
      expect(await worker.run('openWorker', options)).toBe(nodeId)
      await deliver('sesame')

      await server.call('ca.evict', nodeId)
      expect(await worker.call('ended')).toBe('evicted')
      await expect(worker.call('read')).resolves.toContain('PEER_EVICTED')
      for (const one of [worker, server]) await one.call('close')
    },
  )

  it.for(['Node', 'Bun', 'Deno'] as const)(
    'each kind of server under %s admits a client of the next root, and none of another CA',
    async (runtime) => {
      copyFileSync(join(import.meta.dirname, '../support/client-chains.mjs'), join(project, 'client-chains.mjs'))
      const [command, ...flags] = COMMANDS[runtime]
      const options = { cwd: project, env: environmentIn(project) }
      const { stdout } = await promisify(execFile)(command, [...flags, 'client-chains.mjs'], options)
      expect(Object.values(JSON.parse(stdout) as object)).toEqual(Array(5).fill('worker worker refused'))
    },
  )

  it.concurrent.for(['Bun', 'Deno'] as const)(
    'an expired worker of the blocks under %s returns without a token',
    async (runtime, { expect }) => {
      const [server, worker] = [roleIn(runtime, `${runtime}-brief`), roleIn(runtime, `${runtime}-expired`)]
      const port = await server.run<number>('openServer', { unlockKey: createUnlockKey(), lifetimeMs: 15_000 })
      await server.call('secrets.put', 'word', 'amber', { zones: ['edge'] })
      const { token } = await server.call<{ token: string }>('tokens.create', { role: 'worker', zone: 'edge' })
      const nodeId = await worker.run('openWorker', { port, token })
      await worker.call('close')
      const expiresAt = await worker.call<number>('identity.expiresAt')
      await expect.poll(Date.now, PATIENT).toBeGreaterThan(expiresAt + 1000)
      expect(await worker.run('openWorker', { port })).toBe(nodeId)
      expect(await worker.call('read')).toBe('amber')
      for (const one of [worker, server]) await one.call('close')
    },
  )

  it.for(['Bun', 'Deno'] as const)('a worker of the blocks under %s gives no token to an impostor', async (runtime) => {
    await using ca = await openCa({ store: memoryStore() })
    await using tokens = await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle })
    const sign = async (csr: string) => await ca.sign(csr, { nodeId: 'w'.repeat(25), role: 'worker' })
    await using stolen = await openIdentity({
      store: memoryStore(),
      trustBundle: ca.trustBundle,
      join: sign,
      renew: sign,
    })
    const paths = new Set<unknown>()
    const impostor = createServer(stolen.serverOptions({ anonymous: true }), ({ url }, response) => {
      paths.add(url)
      response.end(JSON.stringify({ trustBundle: ca.trustBundle }))
    })
    const port = Number((await listenForTest(impostor)).split(':')[1])
    const { token } = await tokens.create({ role: 'worker' })
    for (const usesStreams of [false, true]) {
      const joining = roleIn(runtime, `${runtime}-misled`).run('openWorker', { port, usesStreams, token })
      await expect(joining).rejects.toThrow(/no certificate of a manager.*ERR_TLS_CERT_ALTNAME_INVALID/)
    }
    expect([...paths]).toEqual(['/.leastwise/v1/trust'])
  })

  it.skipIf(hasNoNewNetwork)(
    'keepDebuggerShut warns under Deno, and closes the debugger after each SIGUSR1',
    async () => {
      // Deno handles the signal only some time after its start, so the program repeats it. Deno does not announce a
      // debugger that is closed at once, so the program asks the port.
      const { stdout, stderr } = await runAlone(
        'Deno',
        `import { url } from 'node:inspector'
      import { connect } from 'node:net'
      import { setTimeout as pause } from 'node:timers/promises'
      const isOpen = () => new Promise((resolve) => {
        const socket = connect(9229, '127.0.0.1', () => resolve(true, socket.destroy())).on('error', () => resolve(false))
      })
      const until = async (open) => { while ((await isOpen()) !== open) await pause(20) }
      const signalUntil = async (isDone) => {
        while (!(await isDone())) {
          process.kill(process.pid, 'SIGUSR1')
          await pause(600)
        }
      }
      process.on('SIGUSR1', () => undefined)
      await signalUntil(isOpen)
      keepDebuggerShut()
      await until(false)
      let closings = 0
      const write = process.stderr.write.bind(process.stderr)
      process.stderr.write = (text) => ((closings += String(text).includes('closed again;')), write(text))
      for (const count of [1, 2]) {
        await signalUntil(() => closings >= count)
        await until(false)
      }
      console.log(url() ?? 'closed')`,
      )
      expect(stderr).toContain('LEASTWISE_DEBUGGER')
      expect(stdout).toBe('closed\n')
    },
  )

  it.skipIf(hasNoNewNetwork)(
    'keepDebuggerShut warns under Bun only if BUN_INSPECT has opened the debugger',
    async () => {
      const source = 'keepDebuggerShut()\nsetTimeout(() => process.exit(), 0)'
      expect((await runAlone('Bun', source)).stderr).toBe('')
      expect((await runAlone('Bun', source, { BUN_INSPECT: '127.0.0.1:6499/a' })).stderr).toContain(
        'BUN_INSPECT has opened',
      )
    },
  )
})
