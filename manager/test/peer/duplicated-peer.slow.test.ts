import { createServer, get } from 'node:https'
import { text } from 'node:stream/consumers'
import type { Agent } from 'leastwise/agent'
import { expect, it } from 'vitest'
import { openAgentFleet } from '../cluster/support/agent-fleet.ts'
import { listenForTest, proveRequest, verdictOf } from '../cluster/support/proof-support.ts'

/** Serves mutual TLS, and returns a function that calls the server on a new connection. */
async function serveTls({ id, tls }: Pick<Agent, 'id' | 'tls'>): Promise<(caller: Agent) => Promise<string>> {
  const server = createServer(tls.serverOptions(), (_request, response) => response.end('served'))
  tls.serve(server, { admit: () => true })
  const port = await listenForTest(server)
  return async (caller) => {
    const agent = caller.tls.agent({ nodeId: id }, { keepAlive: false })
    return await new Promise<string>((resolve) => {
      get({ host: '127.0.0.1', port, agent }, (response) => resolve(text(response))).on('error', () => resolve('cut'))
    })
  }
}

it('managers and nodes refuse the proofs and the mutual TLS of a duplicated node, until it is approved', async () => {
  const fleet = await openAgentFleet()
  const { origin } = fleet
  const shared = { origin, multiProcess: true, token: await fleet.token() }
  const verifiers = [
    fleet.manager(),
    await fleet.open('service', { origin, token: await fleet.token() }),
    await fleet.open('shared', shared),
    await fleet.open('shared', shared),
  ]
  const servers = await Promise.all(verifiers.map(serveTls))
  const original = await fleet.open('original')
  const request = async () => (await proveRequest(original, `${origin}/jobs`))()
  const outcomes = async (): Promise<string> => {
    const proofs = verifiers.map(async (verifier) => await verdictOf(verifier, await request()))
    return [...new Set(await Promise.all([...proofs, ...servers.map(async (call) => await call(original))]))].join()
  }
  await expect.poll(outcomes, { timeout: 20_000 }).toBe(`${original.id},served`)
  const signals = await Promise.all(verifiers.map(async ({ http }) => (await http.peerOf(await request()))?.signal))

  fleet.copy('original', 'clone')
  const clone = await fleet.open('clone', {})
  await expect.poll(outcomes, { timeout: 60_000 }).toBe('PEER_DUPLICATED,cut')
  expect(await fleet.ask(clone)).toBe('PEER_DUPLICATED')
  for (const signal of signals) expect(signal?.reason).toMatchObject({ code: 'PEER_DUPLICATED' })

  await clone.close()
  await fleet.manager().nodes.approve(original.id)
  await expect.poll(outcomes, { timeout: 60_000 }).toBe(`${original.id},served`)
})
