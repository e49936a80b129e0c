import { freePort } from '@leastwise/bench/free-port'
import type { PartyCalls } from './party.ts'

/** Calls a function in the process of the server or of the worker. */
export type Party = <Name extends keyof PartyCalls>(
  name: Name,
  ...given: Parameters<PartyCalls[Name]>
) => Promise<Awaited<ReturnType<PartyCalls[Name]>>>

type Parties = Readonly<Record<'server' | 'worker', Party>>
type Step = () => Promise<unknown>
type Prepare<Given> = (given: Given & Parties) => Promise<Step> | Step

export interface Operation {
  /** Returns the step that is repeated. */
  readonly prepare: Prepare<unknown>
  /** The steps of one round. */
  readonly steps?: number
  readonly rounds?: number
  /** The heap that a step may add to records whose limit the run does not reach. Half as much may be native. */
  readonly recordBytes?: number
}

const onBlocks = (prepare: Prepare<{ port: number; nodeId: string }>, options = {}): Operation => ({
  prepare: async (parties) => {
    const { port, token } = await parties.server('serve', options)
    return await prepare({ ...parties, port, nodeId: await parties.worker('join', port, token) })
  },
})

const onManager = (prepare: Prepare<{ port: number; operatorPort: number; token: string }>): Operation => ({
  prepare: async (parties) => {
    const [port, operatorPort] = [await freePort(), await freePort()]
    return await prepare({ ...parties, port, operatorPort, token: await parties.server('manage', port, operatorPort) })
  },
})

const repeat =
  <Name extends keyof PartyCalls>(party: Party, name: Name, ...given: Parameters<PartyCalls[Name]>): Step =>
  async () =>
    await party(name, ...given)

async function knockAsForeigner(worker: Party, ...given: Parameters<PartyCalls['knock']>): Promise<Step> {
  await worker('presentForeign')
  return repeat(worker, 'knock', ...given)
}

/** With over 16 renewals in one lifetime, each evicts a valid certificate. That entry expires only after a week. */
const EVICTION_BYTES = 700

const renewalOf = (side: keyof Parties): Operation => ({
  ...onBlocks((parties) => repeat(parties[side], 'renew'), { lifetimeMs: 10_000 }),
  steps: 24,
  // The server's heap varies too much for a few rounds.
  rounds: 30,
  recordBytes: EVICTION_BYTES,
})

/** One step is a whole poll of a worker with one running task: eleven heartbeats, and then a response. */
const quietPoll: Operation = {
  ...onBlocks(
    async ({ server, worker, nodeId }) => {
      await worker('keepTasks')
      await server('startService', nodeId)
      return async () => {
        let requestCount = 0
        for (let left = 12; left > 0; left -= 1) requestCount += await server('endWait')
        if (requestCount !== 1) throw new Error(`a quiet worker has sent ${requestCount} requests in twelve waits`)
      }
    },
    { hasManualPolls: true },
  ),
  steps: 20,
}

/** The audit trail, the receipts and the events. */
const MANAGER_RECORD_BYTES = 3000

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  'blocks: a connection': onBlocks(({ worker, port }) => repeat(worker, 'request', port, 'close')),
  'blocks: serverOptions': onBlocks(async ({ server, worker }) =>
    repeat(worker, 'request', await server('serveOwn'), 'close'),
  ),
  'blocks: refused, no certificate': onBlocks(({ worker, port }) => repeat(worker, 'knock', port, 'http/1.1')),
  'blocks: refused, another CA': onBlocks(async ({ worker, port }) => await knockAsForeigner(worker, port, 'http/1.1')),
  'blocks: refused, evicted': onBlocks(async ({ server, worker, port }) => {
    await worker('present', ...(await server('signAndEvict', await worker('csr'))))
    return repeat(worker, 'knock', port, 'http/1.1')
  }),
  'blocks: a read': { ...onBlocks(({ worker, port }) => repeat(worker, 'request', port, 'keep-alive')), steps: 100 },
  'blocks: a task': onBlocks(async ({ server, worker, nodeId }) => {
    await worker('receive')
    return repeat(server, 'grant', nodeId)
  }),
  'blocks: a quiet poll': quietPoll,
  'blocks: a worker renews': renewalOf('worker'),
  'blocks: the server renews': renewalOf('server'),
  'manager: a node connects and runs a task': {
    ...onManager(
      ({ server, worker, port, token }) =>
        async () =>
          await server('runTask', await worker('openNode', port, token)),
    ),
    steps: 10,
    recordBytes: MANAGER_RECORD_BYTES,
  },
  'manager: a connection between nodes': onManager(async ({ server, worker, port, token }) => {
    for (const party of [server, worker]) await party('openNode', port, token)
    return repeat(worker, 'request', await server('servePeers'), 'close')
  }),
  'manager: refused before any join': onManager(async ({ worker, port }) => await knockAsForeigner(worker, port, 'h2')),
  'manager: refused after a join': onManager(async ({ worker, port, token }) => {
    await worker('openNode', port, token)
    return await knockAsForeigner(worker, port, 'h2')
  }),
  "manager: refused at the operators' port": onManager(
    async ({ worker, operatorPort }) => await knockAsForeigner(worker, operatorPort, 'http/1.1'),
  ),
}
