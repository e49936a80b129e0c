import { once } from 'node:events'
import type { Manager } from 'leastwise'
import type { Socket } from 'socket.io'
import { type Socket as Client, io } from 'socket.io-client'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startMachine, startManager, startSocketServer } from './support/dialed-machine.ts'

const PATIENT = { timeout: 30_000 }

async function refusalsOf(manager: Manager): Promise<string[]> {
  await manager.close()
  const codes = []
  for await (const event of manager.events()) if (event.event === 'peer-refused') codes.push(event.code)
  return codes
}

/** Dials a machine that stands at the address of the agent with the label `url`. Returns both ends. */
async function dialImpostor(manager: Manager, url: string) {
  const impostor = await startSocketServer()
  const client = io(impostor.url, { transports: ['websocket'], reconnection: false })
  onTestFinished(() => void client.close())
  manager.acceptSocket(client, { labels: { url } })
  const [socket] = (await once(impostor.server.sockets, 'connection')) as [Socket]
  return { client, socket }
}

/** Passes all events on, in both directions. */
function relay(toManager: Socket, toAgent: Client, onAgentEvent = (_message: unknown[]): unknown => undefined): void {
  toManager.onAny((name: string, ...values: unknown[]) => toAgent.emit(name, ...values))
  toAgent.onAny((name: string, ...values: unknown[]) => {
    onAgentEvent([name, ...values])
    toManager.emit(name, ...values)
  })
}

describe('manager.nodeOf', { timeout: 90_000 }, () => {
  it('gives the node on each socket, also after a root rotation, until its eviction', async () => {
    const [manager, { dialed, url, dial, enrol }] = await Promise.all([startManager(), startMachine()])
    const { agent, client } = await enrol(manager)
    const second = await dial(manager)
    // This call comes before the agent's, and the session stays on the first socket.
    const early = manager.nodeOf(second.client)
    await dialed.managerOf(second.socket)
    const expected = { nodeId: agent.id, role: 'worker', labels: { url } }
    expect([await manager.nodeOf(client), await early]).toMatchObject([expected, expected])
    await manager.root.rotate()
    await manager.root.rotated()
    const peers = [await manager.nodeOf(client), await manager.nodeOf(second.client)]
    expect(peers).toMatchObject([expected, expected])
    expect(peers.map((peer) => peer?.signal.aborted)).toEqual([false, false])
    await manager.nodes.evict(agent.id)
    expect([await manager.nodeOf(client), await manager.nodeOf(second.client)]).toEqual([null, null])
    expect(peers.map((peer) => peer?.signal.aborted)).toEqual([true, true])
  })

  it('gives the new node after a second enrolment on one socket', async () => {
    const [manager, { dialed, enrol, tokenOf }] = await Promise.all([startManager(), startMachine()])
    const { client, socket } = await enrol(manager)
    await manager.nodeOf(client)
    const { id } = await dialed.join(socket, await tokenOf(manager))
    expect((await manager.nodeOf(client))?.nodeId).toBe(id)
  })

  it('stops an external attacker that answers after a reconnect', async () => {
    const [manager, { enrol }] = await Promise.all([startManager(), startMachine()])
    const { client } = await enrol(manager)
    const peer = await manager.nodeOf(client)
    client.disconnect()
    expect(peer?.signal.aborted).toBe(true)
    await once(client.connect() as never, 'connect')
    expect(await manager.nodeOf(client)).toBeNull()
    expect(await refusalsOf(manager)).toEqual(['PEER_UNKNOWN'])
  })

  it("stops a malicious worker at another agent's address, and one that relays to another agent", async () => {
    const [manager, own, worker] = await Promise.all([startManager(), startMachine(), startMachine()])
    await Promise.all([own.enrol(manager), worker.enrol(manager)])
    // `dial` connects to one machine, and the manager expects the other.
    for (const [answering, expected] of [
      [worker, own],
      [own, worker],
    ] as const) {
      const { client, socket } = await dialImpostor(manager, expected.url)
      const inner = await answering.dial()
      relay(socket, inner.client)
      // A join carries streams without a proof of the manager.
      await answering.dialed.join(inner.socket, await answering.tokenOf(manager))
      expect(await manager.nodeOf(client)).toBeNull()
    }
    expect(await refusalsOf(manager)).toEqual(['PEER_WRONG_NODE', 'PEER_WRONG_NODE'])
  })

  it('lets a live relay pass, and stops a recording of it and a node of another cluster', async () => {
    const [manager, foreign, own] = await Promise.all([startManager(), startManager(), startMachine()])
    const first = await own.enrol(manager)
    first.client.close()
    const [relayed, inner] = [await dialImpostor(manager, own.url), await own.dial()]
    const recorded: unknown[][] = []
    relay(relayed.socket, inner.client, (message) => recorded.push(message))
    await own.dialed.managerOf(inner.socket)
    expect((await manager.nodeOf(relayed.client))?.nodeId).toBe(first.agent.id)

    const replayed = await dialImpostor(manager, own.url)
    for (const [name, ...values] of recorded) replayed.socket.emit(String(name), ...values)

    const other = await startMachine()
    ;(await other.enrol(foreign)).client.close()
    const [misled, carrier] = [await dialImpostor(manager, own.url), await other.dial()]
    relay(misled.socket, carrier.client)
    const login = other.dialed.managerOf(carrier.socket)
    expect(await Promise.all([manager.nodeOf(replayed.client), manager.nodeOf(misled.client), login])).toEqual([
      null,
      null,
      null,
    ])
  })

  it('follows the labels, refuses a socket that was not accepted, and ends with the manager', async () => {
    const [manager, { dial, enrol }] = await Promise.all([startManager(), startMachine()])
    const { agent, client } = await enrol(manager)
    const peer = await manager.nodeOf(client)
    await manager.nodes.label(agent.id, { set: { url: 'moved' } })
    expect(await manager.nodeOf(client)).toBeNull()
    await expect(manager.nodeOf((await dial()).client)).rejects.toThrow(/call acceptSocket first/)
    await expect(manager.nodeOf(null as never)).rejects.toThrow(/no socket/)
    const waiting = manager.nodeOf((await dial(manager)).client)
    await manager.close()
    expect(await waiting).toBeNull()
    await expect.poll(() => peer?.signal.aborted, PATIENT).toBe(true)
  })
})
