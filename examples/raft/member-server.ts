// The routes that a member offers to the other members, and to a machine that joins.

import type { IncomingMessage } from 'node:http'
import { createServer, type Server } from 'node:https'
import type { OpenIdentity } from 'leastwise/identity/node'
import type { Blocks } from './blocks.ts'
import { readJson, serveJson } from './http.ts'
import { type Link, MEMBER } from './link.ts'
import { admitMember } from './membership.ts'
import type { Raft } from './raft.ts'

const MAX_JOIN_BYTES = 16_384

interface MemberServerOptions {
  raft: Raft
  link: Link
  identity: OpenIdentity
  getBlocks: () => Blocks
}

export function createMemberServer({ raft, link, identity, getBlocks }: MemberServerOptions): Server {
  async function answerJoin(request: IncomingMessage): Promise<string> {
    // Node reads no more than the announced length.
    const length = Number(request.headers['content-length'] ?? Infinity)
    if (length > MAX_JOIN_BYTES) throw new Error(`the body needs a length of at most ${MAX_JOIN_BYTES} bytes`)
    return await admitMember(raft, getBlocks(), await readJson(request))
  }

  async function answerMember(request: IncomingMessage): Promise<unknown> {
    const senderId = identity.peerOf(request, MEMBER).nodeId
    if (Object.hasOwn(raft.localState().removed, senderId)) throw new Error('the sender is evicted')
    if (request.url === '/raft') return link.receive(senderId, await readJson(request))
    if (request.url === '/evictions') return await getBlocks().ca.evictions()
    throw new Error('there is no such route')
  }

  const answerJson = serveJson((request) => (request.url === '/join' ? answerJoin(request) : answerMember(request)))

  // A machine that joins has no certificate yet. It may call `/trust` and `/join`, and nothing else.
  return createServer(identity.serverOptions({ anonymous: true }), (request, response) => {
    if (request.url !== '/trust') return answerJson(request, response)
    try {
      response.end(getBlocks().ca.trustBundle)
    } catch {
      response.writeHead(503).end()
    }
  })
}
