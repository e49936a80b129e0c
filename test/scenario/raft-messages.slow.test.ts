// The messages between two members of `examples/raft`.
import { once } from 'node:events'
import { request, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { buildRaftExample, importBuilt } from '../support/raft-cluster.ts'
import { until } from '../support/until.ts'

buildRaftExample()

/** Starts the server of one member, and opens a request of another member to it. */
async function openRequest() {
  const ca = await openCa({ store: memoryStore() })
  onTestFinished(ca.close)
  async function openMember(nodeId: string) {
    const sign = async (csr: string): Promise<string> => await ca.sign(csr, { nodeId, role: 'manager', zone: 'raft' })
    const identity = await openIdentity({ store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign })
    onTestFinished(identity.close)
    await identity.updateEvictions(await ca.evictions())
    return identity
  }
  const receiver = await openMember('a'.repeat(25))
  const sender = await openMember('b'.repeat(25))

  const removed: Record<string, object> = {}
  const received: unknown[] = []
  const { createMemberServer } = await importBuilt<{ createMemberServer: (parts: object) => Server }>('member-server')
  const server = createMemberServer({
    identity: receiver,
    raft: { localState: () => ({ removed }) },
    link: { receive: (_id: string, _url: string, message: unknown) => received.push(message) },
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/messages`
  const outgoing = request(url, { ...sender.clientOptions(), method: 'POST' })
  return { outgoing, received, evictSender: () => (removed[sender.nodeId] = {}) }
}

it('takes each line when it is whole', async () => {
  const { outgoing, received } = await openRequest()
  const bytes = Buffer.from('1\n"a\u2028b"\n')
  outgoing.write(bytes.subarray(0, 5))
  await until('the first line', () => received.length > 0)
  await once(outgoing.end(bytes.subarray(5)), 'response')
  expect(received).toEqual([1, 'a\u2028b'])
})

it('takes no further line of an open request after the eviction of its sender', async () => {
  const { outgoing, received, evictSender } = await openRequest()
  outgoing.write('1\n')
  await until('the first line', () => received.length > 0)
  evictSender()
  outgoing.write('2\n')
  await once(outgoing, 'error')
  expect(received).toEqual([1])
})

it('closes the connection at a line that is not JSON', async () => {
  const { outgoing, received } = await openRequest()
  outgoing.write('1\n{\n2\n')
  await once(outgoing, 'error')
  expect(received).toEqual([1])
})

it('drops a message that adds nothing, but never two of a kind in a row', async () => {
  const { MessageType } = await importBuilt<{ MessageType: Record<string, number> }>('library')
  const { createRepetitionCheck } = await importBuilt<{
    createRepetitionCheck: () => (message: object) => boolean
  }>('repetitions')
  const sent = (messages: readonly object[]): readonly object[] => {
    const isRepetition = createRepetitionCheck()
    return messages.filter((message) => !isRepetition(message))
  }

  const tick = { type: MessageType['MsgHeartbeat'], context: null }
  const read = { ...tick, context: 'a read' }
  expect(sent([tick, tick, read, read, tick, tick])).toEqual([tick, tick, read, read, tick])

  const receipt = { type: MessageType['MsgAppResp'], term: 2, index: 7, reject: false }
  expect(sent([receipt, receipt, receipt])).toEqual([receipt, receipt])
  const news = [receipt, { ...receipt, reject: true }, { ...receipt, term: 3 }, { ...receipt, term: 3, index: 8 }]
  expect(sent(news)).toEqual(news)
})
