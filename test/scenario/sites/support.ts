// Opens the servers of `examples/sites`, with workers in this process.
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { RequestOptions } from 'node:https'
import { join } from 'node:path'
import { generateUnlockKey, memoryStore, type OpenCa, type OpenIdentity, openIdentity } from 'leastwise/identity/node'
import { type OpenSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { afterAll, onTestFinished } from 'vitest'
import { closedAtEnd } from '../../blocks/machine/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'

interface Cluster {
  readonly ca: OpenCa
  readonly secrets: OpenSecrets
  readonly me: OpenIdentity
  readonly url: string
  readonly invite: (zone: string) => Promise<string>
  readonly close: () => Promise<void>
}
interface Hub extends Cluster {
  readonly deploy: (site: string, desired: object) => Promise<void>
}
interface Servers {
  readonly openHub: (options: object) => Promise<Hub>
  readonly openSite: (options: object) => Promise<Cluster>
}
interface Attacks {
  readonly call: (url: string, options: RequestOptions, message?: object) => Promise<string>
  readonly readSecrets: (server: Cluster, options: RequestOptions, message?: object) => Promise<string[]>
  readonly renewAs: (server: Cluster, options: RequestOptions, wishes: object) => Promise<string>
  readonly createAttacker: () => Promise<{
    readonly caOptions: object
    readonly forge: (node: object) => Promise<{ readonly key: string; readonly cert: string }>
    readonly poseAsServer: (server: Cluster, worker: OpenIdentity) => Promise<string>
    readonly evict: (node: OpenIdentity) => Promise<string>
  }>
}

const EXAMPLE = join(import.meta.dirname, '../../../examples/sites')
/** A copy of the example, with imports that resolve in the repository. */
export const COPY = join(import.meta.dirname, `../../dist/sites-example-${process.pid}`)
mkdirSync(COPY, { recursive: true })
afterAll(() => rmSync(COPY, { recursive: true }))
for (const name of readdirSync(EXAMPLE)) writeFileSync(join(COPY, name), readFileSync(join(EXAMPLE, name), 'utf8'))

const { openHub, openSite } = (await import(join(COPY, 'servers.mjs'))) as Servers
export const { call, createAttacker, readSecrets, renewAs } = (await import(join(COPY, 'attacker.mjs'))) as Attacks

const home = () => ({ directory: tempDir(), unlockKey: generateUnlockKey() })
export const portOf = ({ url }: Cluster): number => Number(new URL(url).port)
export const addHub = async (caOptions = {}): Promise<Hub> => closedAtEnd(await openHub({ ...home(), ...caOptions }))
export const joinAt = async ({ url, invite }: Cluster, zone: string): Promise<OpenIdentity> =>
  closedAtEnd(await openIdentity({ store: memoryStore(), url, token: await invite(zone) }))

export async function addWorker(site: Cluster) {
  const [worker, stop] = [await joinAt(site, 'work'), new AbortController()]
  const [running, started] = [new Map<string, string>(), [] as string[]]
  const ended = receiveSecrets({
    identity: worker,
    signal: stop.signal,
    onError: () => undefined,
    run: async ({ taskId, directory, signal }) => {
      running.set(taskId, directory)
      started.push(taskId)
      await once(signal, 'abort')
      running.delete(taskId)
    },
  })
  onTestFinished(async () => {
    stop.abort()
    await ended
  })
  const read = (file: string): string | null =>
    running.has('backup') ? readFileSync(join(running.get('backup')!, file), 'utf8') : null
  return { worker, running, started, read }
}

/** Opens a site, and waits until its worker runs the service `backup`. */
export async function addSite(hub: Hub, name: string, caOptions = {}) {
  await hub.deploy(name, { backup: `${name}-licence` })
  const uplink = { ...home(), url: hub.url, token: await hub.invite(name) }
  const problems: string[] = []
  const options = {
    ...home(),
    ...caOptions,
    uplink: { ...uplink, pollMs: 200 },
    services: { backup: { db: 'db' } },
    log: (problem: string) => problems.push(problem),
  }
  const site = closedAtEnd(await openSite(options))
  await site.secrets.put('db', `${name}-password`, { zones: ['work'] })
  const machine = await addWorker(site)
  await until('the start of the service', () => machine.read('input') === `${name}-licence`)
  const reopen = async (changes = {}): Promise<Cluster> =>
    closedAtEnd(await openSite({ ...options, port: portOf(site), ...changes }))
  return { ...site, ...machine, uplink, problems, reopen }
}
