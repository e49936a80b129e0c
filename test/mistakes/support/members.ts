// Running nodes, on the blocks and on the manager. They are closed at the end of the test file.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openManager } from '@leastwise/cluster'
import { openAgent } from '@leastwise/cluster/agent'
import { memoryStore, openCa, openIdentity } from '@leastwise/identity/node/parts'
import { openJoinTokens } from '@leastwise/tokens/node'
import { afterAll } from 'vitest'

/** Opens a server, and a worker of the zone `web`. */
export async function openBlocks() {
  const store = memoryStore()
  const ca = await openCa({ store })
  const tokens = await openJoinTokens({ store, trustBundle: ca.trustBundle })
  const server = await openIdentity({ store, ca })
  const https = server.serveHttps({ tokens })
  await once(https.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(https.address() as AddressInfo).port}`
  const { token } = await tokens.create({ role: 'worker', zone: 'web' })
  const member = await openIdentity({ store: memoryStore(), url, token })
  afterAll(async () => {
    await member.close()
    https.close()
    for (const block of [server, tokens, ca]) await block.close()
  })
  return { ca, tokens, server, member }
}

/** Opens a manager, and agents of the zones `web` and `shop`. */
export async function openAgents() {
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  const joinZone = async (zone: string) => {
    const { token } = await manager.tokens.create({ role: 'worker', zone })
    return await openAgent({ directory: join(directory, zone), managers: [manager.address], token })
  }
  const [web, shop] = [await joinZone('web'), await joinZone('shop')]
  afterAll(async () => {
    for (const one of [web, shop, manager]) await one.close()
    rmSync(directory, { recursive: true })
  })
  return { manager, web, shop }
}

/** What a client may ask for, and a worker of the zone `web` is not. */
export const OTHER_SERVERS = [
  ['zone', { role: 'worker', zone: 'web-pay' }],
  ['role', { role: 'manager', zone: 'web' }],
  ['nodeId', { role: 'worker', nodeId: 'a'.repeat(25) }],
] as const
