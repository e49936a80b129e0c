// The manager's rows of the table in `each-connection.ts`: a kept connection, a resumed session and a proxy.

import { createServer } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import type { Node } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import * as undici from 'undici'
import { afterAll, beforeAll, expect, vi } from 'vitest'
import {
  describeEachConnection,
  isRefusedAsEvicted,
  type Parties,
} from '../../../test/blocks/mtls/support/each-connection.ts'
import {
  type Client,
  withAgent,
  withFetch,
  withGrpc,
  withWebSocket,
} from '../../../test/blocks/mtls/support/tls-clients.ts'

const testbed = createTestbed()
let manager: Awaited<ReturnType<typeof testbed.openManager>>
let web: Node
let nodeCount = 0

async function joinAs(zone: string): Promise<Node> {
  const { token } = await manager.tokens.create({ role: 'worker', zone })
  nodeCount += 1
  return await testbed.openNode({ directory: `node-${nodeCount}`, managers: [manager.address], token })
}

beforeAll(async () => {
  manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  web = await joinAs('web')
})
afterAll(testbed.close)

/** Returns the key and the certificate that a node gives to its servers. */
function certificateOf({ tls }: Node): Parties['server'] {
  const server = createServer(tls.serverOptions())
  const setContext = vi.spyOn(server, 'setSecureContext')
  tls.serve(server, { admit: () => false })
  return setContext.mock.lastCall![0]
}

type Create = (callee: { readonly zone: string }, nodeId: string) => Client

/** A client, and a new node of the zone `api`. */
const service = (create: Create) => async (): Promise<Parties> => {
  const api = await joinAs('api')
  const server = certificateOf(api)
  const evict = async (): Promise<void> => {
    await manager.nodes.evict(api.id)
    await expect
      .poll(async () => await isRefusedAsEvicted(server, withAgent(web.tls.agent({ zone: 'api' }))))
      .toBe(true)
  }
  return { server, client: create({ zone: 'api' }, api.id), wantsAnother: create({ zone: 'other' }, web.id), evict }
}

const AGENT = { keeps: 'until an eviction', takesCheck: true, copy: 'fails' } as const

describeEachConnection([
  { name: 'tls.agent for a zone', open: service((callee) => withAgent(web.tls.agent(callee))), ...AGENT },
  { name: 'tls.agent for a node', open: service((_, nodeId) => withAgent(web.tls.agent({ nodeId }))), ...AGENT },
  {
    name: 'tls.agent with a check of its own',
    open: service((callee) => withAgent(web.tls.agent(callee, { checkServerIdentity: () => undefined }))),
    ...AGENT,
  },
  { name: 'tls.agent of a manager', open: service((callee) => withAgent(manager.tls.agent(callee))), ...AGENT },
  {
    name: 'tls.agent for a WebSocket',
    open: service((callee) => withWebSocket(() => ({ agent: web.tls.agent(callee) }))),
    keeps: 'no connection',
    takesCheck: true,
  },
  {
    name: 'tls.dispatcher for a node',
    open: service((_, nodeId) => withFetch((connect) => web.tls.dispatcher(undici, { nodeId }, { connect }))),
    keeps: 'until an eviction',
    takesCheck: true,
  },
  {
    name: 'tls.grpcChannel',
    open: service((callee) => withGrpc((target) => web.tls.grpcChannel(grpc, { target, ...callee }))),
    keeps: 'until an eviction',
    usesProxy: true,
  },
])
