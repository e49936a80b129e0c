// The blocks: `serveHttps` on loopback, and workers with `url` and `receiveSecrets`.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import type { Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import {
  type BlockEvent,
  createManualClock,
  type ManualClock,
  type OpenIdentity,
  openCa,
  openIdentity,
} from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { ask } from '../../../test/blocks/machine/support.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { createTasks, DAY, LIFETIME_MS, type Needs, type Side, TEMPORARY, type Worker } from './side.ts'

const ignore = (): void => undefined
const identities = new WeakMap<Worker, OpenIdentity>()

async function listen(server: Server, port = 0): Promise<number> {
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

async function shut(server: Server): Promise<void> {
  const closed = once(server, 'close')
  server.close().closeAllConnections()
  await closed
}

interface ServerOptions {
  readonly directory: string
  readonly unlockKey: string
  readonly clock: ManualClock
  readonly onEvent: (event: BlockEvent) => unknown
}

async function openServer(shared: ServerOptions, clusterId: string, port: number) {
  const temporary = { zones: [TEMPORARY.zone], lifetimeMs: TEMPORARY.ms }
  const ca = await openCa({ ...shared, clusterId, lifetimeMs: LIFETIME_MS, temporary })
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const me = await openIdentity({ ...shared, ca })
  const https = me.serveHttps({ tokens, secrets })
  const close = async (): Promise<void> => {
    await shut(https)
    for (const block of [me, secrets, tokens, ca]) await block.close()
  }
  return { ca, tokens, secrets, close, port: await listen(https, port) }
}

/** Creates the CA, and a certificate for the server that outlasts each scenario. Returns the cluster's id. */
async function bootstrap(shared: ServerOptions): Promise<string> {
  await using ca = await openCa({ ...shared, lifetimeMs: 90 * DAY })
  await (await openIdentity({ ...shared, ca })).close()
  return ca.clusterId
}

function runWorker(identity: OpenIdentity, clock: ManualClock): Worker {
  const [tasks, stopping] = [createTasks(), new AbortController()]
  const ended = receiveSecrets({
    identity,
    clock,
    signal: stopping.signal,
    onError: ignore,
    run: async ({ directory, signal }) => await tasks.run(() => readFileSync(join(directory, 'value'), 'utf8'), signal),
  })
  const worker: Worker = {
    id: () => identity.nodeId,
    values: tasks.values,
    isEvicted: () => identity.isEvicted === true,
    renew: async () => await identity.renewNow(),
    accepts: async (caller) => {
      const server = identity.serveHttps({}, (_request, response) => response.end('accepted'))
      const url = `https://127.0.0.1:${await listen(server)}`
      const options = identities.get(caller)!.clientOptions({ nodeId: identity.nodeId })
      const response = await ask(url, options).catch(ignore)
      await shut(server)
      return response === 'accepted'
    },
    // An evicted identity keeps its key.
    steal: ignore,
    stop: async () => {
      stopping.abort()
      await ended
      await identity.close()
    },
  }
  identities.set(worker, identity)
  return worker
}

export async function openBlocksSide({ lastsMs = 0 }: Needs): Promise<Side> {
  // TLS checks certificates by the real time. So the clock starts in the past, and the scenario ends in the present.
  const clock = createManualClock({ now: Date.now() - lastsMs })
  const [home, unlockKey, started] = [tempDir(), generateUnlockKey(), [] as Worker[]]
  const events: BlockEvent[] = []
  const shared: ServerOptions = {
    directory: join(home, 'server'),
    unlockKey,
    clock,
    onEvent: (event) => events.push(event),
  }
  const clusterId = await bootstrap(shared)
  let server = await openServer(shared, clusterId, 0)
  let [isOpen, taskCount] = [true, 0]
  const stop = async (): Promise<void> => {
    if (isOpen) await server.close()
    isOpen = false
  }
  return {
    home,
    unlockKey,
    events,
    stop,
    open: async (key = unlockKey) => {
      server = await openServer({ ...shared, unlockKey: key }, clusterId, server.port)
      isOpen = true
    },
    backUp: async () => {
      const backup = tempDir()
      await cp(shared.directory, backup, { recursive: true })
      return async () => await cp(backup, shared.directory, { recursive: true })
    },

    createToken: async (terms) => await server.tokens.create({ role: 'worker', ...terms }),
    revokeToken: async (id) => await server.tokens.revoke(id),
    usesOf: (id) => server.tokens.list().find((token) => token.id === id)?.uses,
    start: async (machine, token) => {
      const options = { directory: join(home, machine), url: `https://127.0.0.1:${server.port}`, clock, token }
      const worker = runWorker(await openIdentity({ ...options, onRenewalFailed: ignore }), clock)
      started.push(worker)
      return worker
    },
    workers: async () =>
      (await server.ca.nodes())
        .filter(({ role }) => role === 'worker')
        .map(({ nodeId, zone, expiresAt, tokenId }) => ({ id: nodeId, zone: zone ?? null, expiresAt, tokenId })),
    evict: async (id) => await server.ca.evict(id),
    rotateRoot: async () => await server.ca.rotateRoot(),
    isRotating: () => server.ca.nextRoot !== null,
    trustBundle: () => server.ca.trustBundle,

    create: async (name, value, zone) =>
      await server.secrets.put(name, value, zone === undefined ? {} : { zones: [zone] }),
    update: async (name, value) => await server.secrets.put(name, value),
    remove: async (name) => await server.secrets.remove(name),
    assign: async (worker, name) => {
      const taskId = `task-${(taskCount += 1)}`
      await server.secrets.grant({ taskId, nodeId: worker.id(), files: { value: name } })
      return taskId
    },
    release: async (taskId) => await server.secrets.release(taskId),
    hasEnded: async (id) =>
      !(await server.secrets.list()).some(({ users }) => users.some(({ taskId }) => taskId === id)),

    pass: clock.advance,
    tick: async () => await clock.advance(500),
    [Symbol.asyncDispose]: async () => {
      for (const worker of started) await worker.stop()
      await stop()
    },
  }
}
