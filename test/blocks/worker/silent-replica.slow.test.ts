// These tests wait in real time, side by side, and use almost no CPU time.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { memoryStore, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'

/** Without the watch, a worker leaves after 30 seconds. The rest is for a busy machine. */
const LEAVES_WITHIN_MS = 22_000

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

/** A replica whose store can be held up, behind a relay that can stop all bytes. */
async function openReplica(stack: AsyncDisposableStack, rows: Store, unlockKey: string) {
  const state = { storeReady: Promise.resolve(), isFrozen: false, connectionCount: 0 }
  const store: Store = {
    ...rows,
    read: async (...call) => await state.storeReady.then(async () => await rows.read(...call)),
  }
  const ca = stack.use(await openCa({ store, unlockKey }))
  const tokens = stack.use(await openJoinTokens({ store, unlockKey, trustBundle: () => ca.trustBundle }))
  const secrets = stack.use(await openSecrets({ store, unlockKey, ca }))
  const server = stack.use(await openIdentity({ store: memoryStore(), ca })).serveHttps({ tokens, secrets })
  const port = await listen(server)
  const relay = createServer((near) => {
    state.connectionCount += 1
    const far = connect(port, '127.0.0.1')
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on('data', (data) => state.isFrozen || to.write(data))
      from.on('error', () => undefined).on('close', () => to.destroy())
    }
  })
  stack.defer(() => {
    for (const each of [server, relay]) each.close()
  })
  const holdStore = (): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    state.storeReady = promise
    stack.defer(resolve)
    return resolve
  }
  return { tokens, secrets, state, holdStore, url: `https://127.0.0.1:${await listen(relay)}` }
}

/** The worker waits in a poll at the first of three replicas. `grantAt` resolves when it runs a new task. */
async function openCluster(stack: AsyncDisposableStack) {
  const rows = memoryStore()
  const unlockKey = generateUnlockKey()
  const open = async () => await openReplica(stack, rows, unlockKey)
  const replicas = [await open(), await open(), await open()] as const
  const { token } = await replicas[0].tokens.create({ role: 'worker' })
  const identity = stack.use(await openIdentity({ store: memoryStore(), url: replicas.map(({ url }) => url), token }))
  const errors: unknown[] = []
  let started = Promise.withResolvers<void>()
  const stop = new AbortController()
  const receiving = receiveSecrets({
    identity,
    signal: stop.signal,
    onError: (error) => void errors.push(error),
    run: async ({ signal }) => {
      started.resolve()
      await once(signal, 'abort')
    },
  })
  stack.defer(async () => {
    stop.abort()
    await receiving
  })
  const grantAt = async ({ secrets }: (typeof replicas)[number], taskId: string): Promise<void> => {
    started = Promise.withResolvers()
    await secrets.put(taskId, 'value')
    await secrets.grant({ taskId, nodeId: identity.nodeId, files: { file: taskId } })
    await started.promise
  }
  await grantAt(replicas[0], 'first')
  await pause(1500)
  return { replicas, errors, grantAt }
}

describe.concurrent('a worker with several replicas', { timeout: 90_000 }, () => {
  it.each(['frozen', 'hung'])('leaves a %s one for one that is ready, without an error', async (fault) => {
    await using stack = new AsyncDisposableStack()
    const { replicas, errors, grantAt } = await openCluster(stack)
    for (const replica of replicas.slice(0, 2)) {
      if (fault === 'frozen') replica.state.isFrozen = true
      else replica.holdStore()
    }
    const began = performance.now()
    await grantAt(replicas[2], 'second')
    expect(performance.now() - began).toBeLessThan(LEAVES_WITHIN_MS)
    expect(errors).toEqual([])
  })

  it('asks no other replica while its own one answers', async () => {
    await using stack = new AsyncDisposableStack()
    const { replicas } = await openCluster(stack)
    await pause(18_000)
    expect(replicas.slice(1).map(({ state }) => state.connectionCount)).toEqual([0, 0])
  })

  it('stays if all replicas are slow', async () => {
    await using stack = new AsyncDisposableStack()
    const { replicas, errors, grantAt } = await openCluster(stack)
    const [releaseOwnStore] = replicas.map(({ holdStore }) => holdStore())
    await pause(17_000)
    releaseOwnStore?.()
    await grantAt(replicas[0], 'second')
    expect(errors).toEqual([])
  })
})
