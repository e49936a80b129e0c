// The stalls of a server whose fleet is large: in a root rotation, and when it ends or forgets its join tokens.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { connect, createSecureContext, type TLSSocket } from 'node:tls'
import { createCsr } from 'leastwise/identity'
import {
  createManualClock,
  createNodeKey,
  exportPrivateKey,
  memoryStore,
  type OpenCa,
  openCa,
  openIdentity,
} from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { type Row, valueRow } from '../row.ts'
import { inBatches, stallOf } from './stalls.ts'

/** Both ends of each connection are in this process, so it needs twice as many file descriptors. */
const CONNECTIONS = 5000
const TOKENS = 10_000
const DAY_MS = 86_400_000
/** The goals are the longest stalls of the event loop that each step may cause. */
const ROTATION_GOAL_MS = 160
const FORGETTING_GOAL_MS = 260

async function waitUntil(isDone: () => boolean): Promise<void> {
  while (!isDone()) await pause(20)
}

/** Gives one worker a certificate of the CA's newest root, and opens connections that the server has verified. */
async function connectWorker(ca: OpenCa, port: number): Promise<Disposable> {
  const key = createNodeKey()
  const cert = await ca.sign(await createCsr(key), { nodeId: 'w'.repeat(25), role: 'worker' })
  const secureContext = createSecureContext({ key: exportPrivateKey(key, 'pem'), cert, ca: ca.trustBundle })
  const sockets: TLSSocket[] = []
  const openConnection = async (): Promise<void> => {
    const socket = connect({ host: '127.0.0.1', port, servername: 'swarm-manager', secureContext })
    sockets.push(socket)
    socket.write('GET / HTTP/1.1\r\nhost: server\r\n\r\n')
    const [response] = (await Promise.race([once(socket, 'data'), once(socket, 'close')])) as [unknown]
    if (!String(response).startsWith('HTTP/1.1 200')) throw new Error('the server has refused a worker')
  }
  await inBatches(CONNECTIONS, openConnection, 50)
  return {
    [Symbol.dispose]: () => {
      const wasCut = sockets.some(({ destroyed }) => destroyed)
      for (const socket of sockets) socket.destroy()
      if (wasCut) throw new Error('the server has cut a connection whose root it still trusts')
    },
  }
}

async function* rotation(): AsyncGenerator<Row, void, void> {
  await using ca = await openCa({ store: memoryStore() })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  // Each response stays open, as the poll of a worker does.
  await using server = identity.serveHttps({}, (_request, response) => response.write('hello'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const oldRoot = ca.trustBundle
  const rowOf = (phase: string, stallMs: number): Row =>
    valueRow(
      `${phase} of a rotation, ${CONNECTIONS} connections: longest stall`,
      'a store',
      stallMs,
      'ms',
      ROTATION_GOAL_MS,
    )

  // A second node never renews, so the rotation lasts until that node is evicted.
  const absentNodeId = 'a'.repeat(25)
  await ca.sign(await createCsr(createNodeKey()), { nodeId: absentNodeId, role: 'worker' })
  {
    using _oldConnections = await connectWorker(ca, port)
    const start = await stallOf(async () => {
      await ca.rotateRoot()
      await waitUntil(() => identity.trustBundle !== oldRoot)
    })
    yield rowOf('start', start.longest)
  }
  // The server's own renewal ends its idle connections, so it must not fall among the new ones.
  await identity.renewNow()
  using _newConnections = await connectWorker(ca, port)
  const end = await stallOf(async () => {
    await ca.evict(absentNodeId)
    await ca.finishRotation()
    await waitUntil(() => !identity.trustBundle.includes(oldRoot))
  })
  yield rowOf('end', end.longest)
}

async function* manyTokens(): AsyncGenerator<Row, void, void> {
  const [store, clock] = [memoryStore(), createManualClock()]
  await using ca = await openCa({ store, clock })
  await using tokens = await openJoinTokens({ store, clock, trustBundle: ca.trustBundle })
  const create = async () => await tokens.create({ role: 'worker' })

  await inBatches(TOKENS, async () => await tokens.redeem((await create()).token))
  await clock.advance(DAY_MS)
  const forgetting = await stallOf(create)
  yield valueRow(`forgetting ${TOKENS} tokens: longest stall`, 'a store', forgetting.longest, 'ms', FORGETTING_GOAL_MS)

  await inBatches(TOKENS, create)
  const revoking = await stallOf(async () => await tokens.rotate({ role: 'worker' }))
  yield valueRow(`\`tokens.rotate\` with ${TOKENS} tokens: longest stall`, 'a store', revoking.longest, 'ms')
}

export async function* largeFleet(): AsyncGenerator<Row, void, void> {
  yield* manyTokens()
  yield* rotation()
}
