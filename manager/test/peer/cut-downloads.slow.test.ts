// After a cut without an error, undici returns a partial body as complete, and throws in an event handler.
import { createServer } from 'node:tls'
import { openManager, openNode } from 'leastwise'
import * as undici from 'undici'
import { describe, expect, it, vi } from 'vitest'
import { download, H2, overHttp2, withoutLength } from '../../../test/blocks/machine/download-support.ts'
import { closedAtEnd } from '../../../test/blocks/machine/support.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'

describe.each([
  ['over HTTP/2', overHttp2],
  ['without a length', withoutLength],
])('a download of undici %s fails', (_name, serve) => {
  it('at an agent and at a manager, when the manager removes the node that serves it', async () => {
    const manager = closedAtEnd(await openManager({ directory: tempDir(), listen: '127.0.0.1:0' }))
    const open = async (zone: string) => {
      const { token } = await manager.tokens.create({ role: 'worker', zone })
      return closedAtEnd(await openNode({ directory: tempDir(), managers: [manager.address], token }))
    }
    const [api, web, results] = [await open('api'), await open('web'), [] as Promise<string>[]]
    // This copy of the node's key goes on serving after the removal, so only the clients can cut.
    const original = createServer(api.tls.serverOptions())
    using shown = vi.spyOn(original, 'setSecureContext')
    api.tls.serve(original, { admit: () => true })
    for (const { tls } of [web, manager])
      results.push((await download(serve(shown.mock.calls[0]![0]), tls.dispatcher(undici, { zone: 'api' }, H2))).result)
    await manager.nodes.evict(api.id)
    for (const result of results) expect(await result).toMatch(/^(UND_ERR_SOCKET|PEER_EVICTED)$/)
  })
})
