import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer, get, type RequestOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { openManager } from 'leastwise'
import { describe, expect, it, onTestFinished } from 'vitest'
import { secureContextOptions } from '../../../blocks/mtls/src/tls/options/tls-options.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { testCluster } from '../../../test/support/test-authority.ts'

describe('a server with an extra certificate from addContext', () => {
  it('the server selects the extra certificate by SNI, still accepts nodes, and does not treat a client of the extra CA as a node', async () => {
    await using manager = await openManager({ directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' })
    const other = await testCluster()
    const site = secureContextOptions(await other.issue({ role: 'worker' }))
    const server = createServer(manager.tls.serverOptions(), (request, response) => {
      response.end(manager.tls.peerOf(request)?.role ?? 'anonymous')
    })
    onTestFinished(() => {
      server.close().closeAllConnections()
    })
    // The test's CA gives each worker this name.
    server.addContext('swarm-worker', site)
    manager.tls.serve(server, { admit: () => true })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const call = async (options: RequestOptions): Promise<string> => {
      const request = get({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, ...options })
      const [response] = (await once(request, 'response')) as [IncomingMessage]
      return await text(response)
    }
    const browser = { servername: 'swarm-worker', ca: other.root.pem, agent: false }
    expect(await call(browser)).toBe('anonymous')
    expect(await call({ agent: manager.tls.agent({ role: 'manager' }) })).toBe('manager')
    const stranger = secureContextOptions(await other.issue({ role: 'manager' }))
    await expect(call({ ...stranger, ...browser })).rejects.toThrow(/socket hang up|ECONNRESET|EPIPE/)
  })
})
