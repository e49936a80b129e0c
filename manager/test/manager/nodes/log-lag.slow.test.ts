import { once } from 'node:events'
import { createServer, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { systemClock } from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { openNode } from '../../../packages/cluster/src/index.ts'
import { createClusterInMemory } from '../../../packages/cluster/src/testing/memory-manager.ts'
import { createEventStream } from '../../../packages/contract/src/events/event-stream.ts'
import type { ManagerAnnouncement } from '../../../packages/contract/src/events/events.ts'
import { toPublicManager } from '../../../packages/manager/src/api/open-manager.ts'
import { LOG_READ_INTERVAL_MS } from '../../../packages/manager/src/nodes/eviction/log-lag.ts'
import type { LogEngine } from '../../../packages/manager/src/ports/engine.ts'
import { resolveManagerOptions } from '../../../packages/manager/src/settings/manager-settings.ts'
import { serveCluster } from '../../../packages/manager/src/startup/serve.ts'

const ORIGIN = 'https://app.example'
const DAY_MS = 86_400_000

/** A manager on a shared log whose reads can be replaced. The test ends each pause between two reads. */
async function managerOnSharedLog() {
  const opened = await (await createClusterInMemory(Date.now(), {})).open(null)
  const log = { read: (): Promise<void> => Promise.resolve(), isStandby: false }
  const engine: LogEngine = {
    ...opened.engine,
    kind: 'etcd',
    mayBeStandby: () => log.isStandby,
    openStore: async (options) => ({ ...(await opened.engine.openStore(options)), upToDate: () => log.read() }),
  }
  let endPause = (): void => undefined
  const sleep: typeof systemClock.sleep = async (ms, options) => {
    if (ms !== LOG_READ_INTERVAL_MS) await systemClock.sleep(ms, options)
    else
      await new Promise<void>((resolve) => {
        endPause = resolve
      })
  }
  const refusals = new Set<string>()
  const events = createEventStream<ManagerAnnouncement>('manager', (event) => {
    if (event.event === 'peer-refused' || event.event === 'connection-refused')
      refusals.add(`${event.event} ${event.code}`)
  })
  const settings = resolveManagerOptions({ directory: tempDir(), listen: '127.0.0.1:0', origin: ORIGIN })
  const ports = { rootSigner: null, externalCa: null, clock: { now: Date.now, sleep }, fail: () => undefined }
  const serving = await serveCluster({ ...opened, engine }, { ...ports, settings, events })
  onTestFinished(serving.close)
  const { signal } = new AbortController()
  const manager = toPublicManager(serving, {
    failure: () => null,
    deciders: new Map(),
    signal,
    close: serving.close,
    ended: new Promise(() => undefined),
  })
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= LOG_READ_INTERVAL_MS) {
      endPause()
      await setImmediate()
    }
  }
  return { manager, log, pass, refusals }
}

it.each([
  ['fail', () => Promise.reject(new Error('cut off')), false],
  ['hang', () => new Promise<void>(() => undefined), false],
  ['come from a stale standby', () => Promise.resolve(), true],
])(
  'a manager refuses all nodes after reads of the shared log %s for a day, and accepts nodes again after a successful read',
  async (_, read, isStandby) => {
    const { manager, log, pass, refusals } = await managerOnSharedLog()
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using node = await openNode({ directory: join(tempDir(), 'node'), managers: [manager.address], token })
    const server = createServer(manager.tls.serverOptions(), (_request, response) => response.end())
    manager.tls.serve(server, { admit: (peer) => peer !== null })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => {
      server.close().closeAllConnections()
    })
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const isServed = async (): Promise<boolean> =>
      await once(get(url, { agent: node.tls.agent({ role: 'manager' }, { keepAlive: false }) }), 'response').then(
        () => true,
        () => false,
      )
    const prove = async () =>
      await manager.http.peerOf(
        new Request(ORIGIN, { headers: await node.http.headers({ method: 'GET', url: ORIGIN }) }),
      )
    const isReady = (): boolean => manager.nodes.list({ id: node.id })[0]?.state === 'ready'
    await until('a session', isReady)

    Object.assign(log, { read, isStandby })
    await pass(DAY_MS)
    const peer = await prove()
    const signal = peer?.signal
    expect([signal?.aborted, await isServed(), isReady()]).toEqual([false, true, true])

    await pass(LOG_READ_INTERVAL_MS)
    expect([signal?.aborted, await isServed()]).toEqual([true, false])
    await expect(prove()).rejects.toMatchObject({ code: 'PROOF_CHECK_UNAVAILABLE', cause: { code: 'EVICTIONS_STALE' } })
    await until('a refused session', () => refusals.has('connection-refused EVICTIONS_STALE'))
    expect([isReady(), refusals.has('peer-refused EVICTIONS_STALE')]).toEqual([false, true])

    Object.assign(log, { read: () => Promise.resolve(), isStandby: false })
    await pass(LOG_READ_INTERVAL_MS)
    expect([(await prove())?.nodeId, await isServed()]).toEqual([node.id, true])
    await until('a new session', isReady)
  },
)
