import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { type BlockEvent, openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { ask } from '../../blocks/machine/support.ts'
import { openServer } from '../../blocks/protocol/support.ts'
import { blocks } from '../../docs/blocks.ts'
import { requires } from '../../support/probes.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage, readPage } from '../support/user-project.ts'

const RELOADS = 10

/** It notes each start of a program. The task `job` finishes as soon as the drain has begun, and the others never do. */
const WORKER = `
import { appendFileSync } from 'node:fs'
import { openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'

const { SERVER_URL: url, DRAIN_MS } = process.env
const stop = new AbortController()
process.once('SIGINT', () => stop.abort())
async function run({ taskId, start }) {
  const { child } = await start('sh', ['-c', 'echo up; exec cat'], { stdio: 'pipe' })
  if (taskId === 'job') stop.signal.addEventListener('abort', () => child.stdin.end())
  child.stdout.once('data', () => appendFileSync('starts', taskId + ' '))
}
openIdentity({ directory: 'identity', url }).then(async (identity) => {
  await receiveSecrets({ identity, run, signal: stop.signal, drainMs: Number(DRAIN_MS) })
  await identity.close()
  process.exit()
})`

/** Installs PM2 beside a `worker.mjs`, and returns a function that runs its commands with a daemon of its own. */
async function installPm2(cwd: string, worker: string, variables: Readonly<Record<string, string>>) {
  const home = tempDir()
  await installProject(cwd, ['pm2@7.0.4'])
  writeFileSync(join(cwd, 'worker.mjs'), worker)
  // Without this file and the variable below, PM2 asks its makers for the newest version.
  writeFileSync(join(home, 'touch'), '')
  const own = { PATH: process.env['PATH'], HOME: home, PM2_HOME: home, PM2_DISABLE_VERSION_CHECK: 'true' }
  return async (words: string) =>
    await promisify(execFile)(process.execPath, ['node_modules/pm2/bin/pm2', ...words.split(' ')], {
      cwd,
      env: { ...own, ...variables },
    })
}

describePeer('a worker under PM2', lacksPackage(), () => {
  it('loses no task at a reload, and does not repeat a job that finishes in the drain', {
    ...requires('namespaces'),
    timeout: 2 * BUILD_LIMIT_MS,
  }, async () => {
    const [cwd, ends] = [tempDir(), [] as BlockEvent[]]

    const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
    const onEvent = (event: BlockEvent): void => {
      if (event.event === 'task-ended') ends.push(event)
    }
    await using ca = await openCa(shared)
    await using tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
    await using secrets = await openSecrets({ ...shared, ca, onEvent })
    await using me = await openIdentity({ ...shared, ca })
    await using server = me.serveHttps({ tokens, secrets }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
    const { token } = await tokens.create({ role: 'worker' })
    const identity = await openIdentity({ directory: join(cwd, 'identity'), url, token })
    await identity.close()
    await secrets.put('db', 'otter')
    const grant = async (taskId: string) =>
      await secrets.grant({ taskId, nodeId: identity.nodeId, files: { key: 'db' } })

    const env = { SERVER_URL: url, DRAIN_MS: '0' }
    const pm2 = await installPm2(cwd, WORKER, env)
    const starts = (): string[] =>
      existsSync(`${cwd}/starts`) ? readFileSync(`${cwd}/starts`, 'utf8').trim().split(' ') : []
    let count = 0
    const started = async (more: number): Promise<void> => {
      count += more
      await until(`${count} starts`, () => starts().length >= count)
    }
    try {
      await Promise.all(['web', 'mail'].map(grant))
      await pm2('start worker.mjs --kill-timeout 30000')
      await started(2)
      for (let round = 0; round < RELOADS; round += 1) {
        await pm2('reload worker')
        expect(ends).toEqual([])
        await started(2)
      }
      await pm2('delete worker')

      env.DRAIN_MS = '5000'
      await grant('job')
      await pm2('start worker.mjs --kill-timeout 30000 --no-treekill')
      await started(3)
      await pm2('reload worker')
      await started(2)
    } finally {
      await pm2('kill')
    }
    expect(ends).toMatchObject([{ taskId: 'job', exitCode: 0 }])
    expect(starts().filter((taskId) => taskId === 'job')).toHaveLength(1)
    expect((await secrets.grants()).map(({ taskId }) => taskId)).toEqual(['mail', 'web'])
  })
})

describePeer("the manual's worker in the cluster mode of PM2", lacksPackage(), () => {
  it('fails no request in a reload and a root rotation, and is evicted as one machine', {
    timeout: 3 * BUILD_LIMIT_MS,
  }, async () => {
    const [page, port, events] = [readPage('../examples/recipes/pm2.md'), await freePort(), [] as string[]]
    const [start, reload] = page.match(/(?<=`pm2 )[^`]+/g)!
    const worker = blocks(page)
      .find(({ flags }) => flags.includes('PM2'))!
      .text.replace('8443', String(port))
    const { ca, tokens, me, url, ...server } = await openServer({ onEvent: ({ event }) => void events.push(event) })
    const { id, token } = await tokens.create({ role: 'worker', uses: 2 })
    const pm2 = await installPm2(tempDir(), worker, { SERVER_URL: url, JOIN_TOKEN: token })

    /** Returns a node id, or the code of an error. A new connection goes to the next instance. */
    const call = async (): Promise<string> => {
      const options = { ...me.clientOptions({ role: 'worker' }), headers: { connection: 'close' } }
      return await ask(`https://127.0.0.1:${port}`, options).catch((error: unknown) => (error as { code: string }).code)
    }
    const nodesOfMachine = async () =>
      (await ca.nodes()).filter(({ tokenId }) => tokenId === id).map(({ nodeId }) => nodeId)
    const pids = async () => (await pm2('pid worker')).stdout.trim().split('\n')
    try {
      await pm2(start)
      await until('both joins', async () => (await nodesOfMachine()).length === 2)
      const nodes = await nodesOfMachine()
      for (const node of nodes) await until('each instance', async () => (await call()) === node)
      /** Sends requests until `isDone`, and then until each instance has responded again. */
      const expectServiceUntil = async (isDone: () => boolean): Promise<void> => {
        const deadline = Date.now() + BUILD_LIMIT_MS
        const seen = new Set<string>()
        while (seen.size < nodes.length) {
          await pause(50)
          const [wasDone, response] = [isDone(), await call()]
          expect(nodes).toContain(response)
          expect(Date.now()).toBeLessThan(deadline)
          if (wasDone) seen.add(response)
        }
      }
      const expectReload = async (): Promise<void> => {
        let isDone = false
        const before = await pids()
        await Promise.all([pm2(reload!).finally(() => (isDone = true)), expectServiceUntil(() => isDone)])
        expect(new Set([...before, ...(await pids())]).size).toBe(4)
      }

      const { trustBundle: oldRoot } = ca
      await ca.rotateRoot()
      await expectServiceUntil(() => !me.trustBundle.includes(oldRoot))
      // The new processes start with the spent token of the former root.
      await expectReload()
      expect(events).not.toContain('identity-duplicated')

      const neighbour = await server.join()
      await tokens.revoke(id)
      for (const node of await nodesOfMachine()) await ca.evict(node)
      expect([await call(), await call()]).toEqual(['PEER_EVICTED', 'PEER_EVICTED'])
      expect(new Set((await ca.nodes()).map(({ nodeId }) => nodeId))).toEqual(new Set([me.nodeId, neighbour.nodeId]))
    } finally {
      await pm2('kill')
    }
  })
})
