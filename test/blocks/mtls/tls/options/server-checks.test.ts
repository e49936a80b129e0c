// The cases of a request's own check that `each-connection.slow.test.ts` does not have for each kind of client.

import { createServer, type RequestOptions } from 'node:https'
import { checkServerIdentity } from 'node:tls'
import { clientContextOptions } from 'leastwise/identity/node'
import { type HotAgentOptions, hotAgent, hotTls } from 'leastwise/identity/node/parts'
import { noEvictions } from 'leastwise/identity/parts'
import { expect, it, onTestFinished, vi } from 'vitest'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { listenForTest } from '../../../../support/forward-proxy.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { wrong } from '../../../machine/support.ts'
import { keepAliveAgent, type ServerCheck, withHttps } from '../../support/tls-clients.ts'
import { identityOf } from '../../support/tls-support.ts'

const HOUR_MS = 3_600_000

/** Starts a manager that gives session tickets, and whose certificate lasts an hour. */
async function startManager() {
  const cluster = await testCluster()
  const { key, cert } = secureContextOptions(identityOf(await cluster.issue({ role: 'manager', lifetimeMs: HOUR_MS })))
  const onHandshake = vi.fn<() => void>()
  const server = createServer({ key, cert, keepAliveTimeout: HOUR_MS }, (_request, response) => response.end())
  const port = Number((await listenForTest(server.on('secureConnection', onHandshake))).split(':')[1])
  const worker = identityOf(await cluster.issue())
  const call = async (options: RequestOptions): Promise<unknown> => await withHttps(() => options).send(port, {})
  const agentWith = (options: HotAgentOptions) => hotAgent(hotTls(worker), options).agent
  return { worker, call, agentWith, onHandshake }
}

it("a request with Node's default check, as got sends it, keeps its connection", async () => {
  const { call, agentWith, onHandshake } = await startManager()
  const agent = agentWith({ servername: 'swarm-node', maxSockets: 1 })
  await Promise.all([call({ agent, checkServerIdentity }), call({ agent }), call({ agent, checkServerIdentity })])
  expect(onHandshake).toHaveBeenCalledOnce()
})

it.for([false, 0, ''])("%j in place of a request's check is none, and the agent's check still runs", async (none) => {
  const { call, agentWith } = await startManager()
  const check = vi.fn<ServerCheck>()
  await call({ agent: agentWith({ checkServerIdentity: check }), checkServerIdentity: wrong(none) })
  expect(check).toHaveBeenCalledOnce()
})

it.for(['maxSockets', 'maxTotalSockets'])(
  'a request that waits under %s gets its own call of a check',
  async (limit) => {
    const { call, agentWith } = await startManager()
    const check = vi.fn<ServerCheck>().mockReturnValueOnce(undefined).mockReturnValue(new Error('no longer pinned'))
    const options = { agent: agentWith({ [limit]: 1 }), checkServerIdentity: check }
    const outcomes = await Promise.allSettled([call(options), call(options)])
    expect(outcomes.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected'])
  },
)

it.for([undefined, null])("an agent's check that accepts with %s does not replace a request's", async (result) => {
  const { call, agentWith } = await startManager()
  const agent = agentWith({ checkServerIdentity: () => wrong(result) })
  await call({ agent })
  await expect(call({ agent, checkServerIdentity: () => new Error('not pinned') })).rejects.toThrow('not pinned')
})

it('a pure client needs its view of the evictions only in a handshake', async () => {
  const { call, worker } = await startManager()
  const readView = vi.fn((): typeof noEvictions => {
    throw new Error('no list yet')
  })
  const evictions = {
    get view() {
      return readView()
    },
  }
  const agent = keepAliveAgent(clientContextOptions(worker, 'swarm-manager', { evictions }))
  await expect(call({ agent })).rejects.toThrow()
  readView.mockReturnValue(noEvictions)
  await call({ agent })
})

it('a pure client refuses an expired server that has given it a session ticket', async () => {
  const { call, worker } = await startManager()
  const options = { agent: keepAliveAgent(clientContextOptions(worker)), headers: { connection: 'close' } }
  await call(options)
  vi.setSystemTime(Date.now() + 2 * HOUR_MS)
  onTestFinished(() => void vi.useRealTimers())
  await expect(call(options)).rejects.toThrowCode('PEER_EXPIRED')
})
