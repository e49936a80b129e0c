// Carries Raft's messages between the members, over mutual TLS with certificates of the cluster's own CA.

import { request } from 'node:https'
import type { OpenIdentity } from 'leastwise/identity/node'
import { exchange } from './http.ts'
import type { Message } from './library.ts'
import type { Raft, Send } from './raft.ts'

/** What a member's certificate says. A member's second node and a promoted worker have no such zone. */
export const MEMBER = { role: 'manager', zone: 'raft' } as const

const SEND_LIMIT_MS = 10_000
const PING_LIMIT_MS = 3000
const MAX_QUEUED_MESSAGES = 256

export interface Link {
  receive: (senderId: string, batch: Batch) => void
  send: Send
  isReachable: (nodeId: string) => Promise<boolean>
}

export interface Batch {
  /** A member that is behind does not know each sender yet, so a batch names the address for the answers. */
  senderUrl: string
  messages: Message[]
}

export function createLink(raft: Raft, identity: OpenIdentity, ownUrl: string): Link {
  const senderUrls = new Map<string, string>()

  function receive(senderId: string, { senderUrl, messages }: Batch): void {
    senderUrls.set(senderId, senderUrl)
    for (const message of messages) {
      if (message.from === senderId && message.to === raft.nodeId) raft.receive(message)
    }
  }

  async function post(nodeId: string, messages: Message[], limitMs: number): Promise<boolean> {
    try {
      const url = raft.localState().members[nodeId]?.url ?? senderUrls.get(nodeId)
      const tls = identity.clientOptions({ nodeId, zone: MEMBER.zone })
      const outgoing = request(`${url}/raft`, { ...tls, method: 'POST', signal: AbortSignal.timeout(limitMs) })
      await exchange(outgoing, { senderUrl: ownUrl, messages } satisfies Batch)
      return true
    } catch {
      // Raft sends again what is lost, and `admin.ts members` shows who does not answer.
      return false
    }
  }

  return {
    receive,
    send: sendInBatches((nodeId, messages) => post(nodeId, messages, SEND_LIMIT_MS)),
    isReachable: async (nodeId) => nodeId === raft.nodeId || (await post(nodeId, [], PING_LIMIT_MS)),
  }
}

interface Queued {
  message: Message
  resolve: (hasArrived: boolean) => void
}

/** Each member has one request under way, and the next request takes all that has queued meanwhile. */
function sendInBatches(post: (nodeId: string, messages: Message[]) => Promise<boolean>): Send {
  const queues = new Map<string, Queued[]>()

  async function drain(nodeId: string, queue: Queued[]): Promise<void> {
    queues.set(nodeId, queue)
    while (queue.length > 0) {
      const batch = queue.splice(0)
      const messages = batch.map(({ message }) => message)
      const hasArrived = await post(nodeId, messages)
      for (const { resolve } of batch) resolve(hasArrived)
    }
    queues.delete(nodeId)
  }

  return (message) =>
    new Promise((resolve) => {
      const queue = queues.get(message.to)
      if (queue === undefined) void drain(message.to, [{ message, resolve }])
      else if (queue.length < MAX_QUEUED_MESSAGES) queue.push({ message, resolve })
      else resolve(false)
    })
}
