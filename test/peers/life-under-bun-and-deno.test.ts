import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { createUnlockKey } from '@leastwise/cluster'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer } from './support/needs.ts'
import {
  COMMANDS,
  environmentIn,
  RUNTIME_PACKAGES,
  type Runtime,
  type RuntimeHost,
  startRuntimeHost,
} from './support/runtime-host.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from './support/user-project.ts'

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
