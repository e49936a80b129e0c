import { createServer, type Socket } from 'node:net'
import { hotTls } from 'leastwise/identity/node/parts'
import * as undici from 'undici'
import { expect, it } from 'vitest'
import { createUndiciAgents } from '../../../../../blocks/mtls/src/tls/clients/undici-agents.ts'
import { listenForTest } from '../../../../support/forward-proxy.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { identityOf } from '../../support/tls-support.ts'

it('requests to a silent server make their handshakes side by side, so they do not time out one by one', async () => {
  const hot = hotTls(identityOf(await (await testCluster()).issue({ role: 'worker' })))
  const sockets: Socket[] = []
  const host = await listenForTest(createServer((socket) => sockets.push(socket.on('error', () => undefined))))
  const dispatcher = createUndiciAgents('dispatcher', hot, 'swarm-manager')(undici)
  const results = Promise.allSettled([1, 2, 3].map(() => undici.request(`https://${host}`, { dispatcher })))
  await expect.poll(() => sockets.length, { timeout: 5000 }).toBe(3)
  for (const socket of sockets) socket.destroy()
  expect((await results).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected'])
  await dispatcher.destroy()
})
