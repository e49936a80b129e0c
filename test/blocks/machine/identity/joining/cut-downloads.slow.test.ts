// After a cut without an error, undici returns a partial body as complete, and throws in an event handler.
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createSecureServer } from 'node:http2'
import { createServer, get } from 'node:https'
import { text } from 'node:stream/consumers'
import { type TLSSocket } from 'node:tls'
import { memoryStore, openIdentity, systemClock } from 'leastwise/identity/node'
import { createConnectionRegistry, hotDispatcher, hotTls, serverContextOptions } from 'leastwise/identity/node/parts'
import * as undici from 'undici'
import { describe, expect, it, vi } from 'vitest'
import { endWithCertificate } from '../../../../../blocks/mtls/src/tls/connections/end-with-certificate.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { download, H2, overHttp2, withoutLength } from '../../download-support.ts'
import { closedAtEnd, listen, machineOptions, memoryCa, testMachine } from '../../support.ts'

const CUT = 'UND_ERR_SOCKET'

async function managerAndWorker() {
  const ca = await memoryCa()
  return { ca, me: closedAtEnd(await openIdentity({ store: memoryStore(), ca })), worker: await testMachine(ca) }
}

describe.each([
  ['over HTTP/2', overHttp2],
  ['without a length', withoutLength],
])('a download of undici %s fails', (_name, serve) => {
  it('when its server is evicted', async () => {
    const { ca, me, worker } = await managerAndWorker()
    const { result } = await download(serve(worker.serverOptions()), me.dispatcher(undici, { role: 'worker' }, H2))
    await ca.evict(worker.nodeId)
    expect(await result).toBe(CUT)
  })

  it('when its identity closes', async () => {
    const { me, worker } = await managerAndWorker()
    const { result } = await download(serve(worker.serverOptions()), me.dispatcher(undici, { role: 'worker' }, H2))
    await me.close()
    expect(await result).toBe(serve === overHttp2 ? CUT : 'ALREADY_CLOSED')
  })

  it('when the join that has begun it ends', async () => {
    const { ca, me } = await managerAndWorker()
    const [options, results] = [machineOptions(ca), [] as Promise<string>[]]
    const join: typeof options.renew = async (csr, given) => {
      results.push((await download(serve(me.serverOptions()), given.dispatcher(undici, undefined, H2))).result)
      return await options.renew(csr, given)
    }
    closedAtEnd(await openIdentity({ ...options, join }))
    expect(await Promise.all(results)).toEqual([CUT])
  })

  it.each(['drain', 'certificate'])('at the end of a %s', async (end) => {
    const [node, sockets] = [await (await testCluster()).issue({ role: 'manager' }), [] as TLSSocket[]]
    const hot = hotTls(node, { admit: (socket) => void sockets.push(socket) })
    const { dispatcher } = hotDispatcher(hot, (connect) => new undici.Agent({ ...H2, connect }), {
      protocols: ['h2', 'http/1.1'],
    })
    const { result } = await download(serve(serverContextOptions(node)), dispatcher)
    if (end === 'drain') {
      hot.update(node)
      await hot.drain({ deadlineMs: 0, clock: systemClock, signal: new AbortController().signal })
    } else endWithCertificate(sockets[0]!, Date.now(), Date.now)
    expect(await result).toBe(CUT)
  })
})

it('the eviction of a server closes an idle HTTP/2 connection of undici without an uncaught error', async () => {
  const { ca, me, worker } = await managerAndWorker()
  const server = createSecureServer(worker.serverOptions(), (_request, response) => response.end('hello'))
  const dispatcher = me.dispatcher(undici, { role: 'worker' }, { ...H2, keepAliveTimeout: 600_000 })
  expect(await (await download(server, dispatcher)).result).toBe('hello')
  const disconnected = once(dispatcher, 'disconnect')
  await ca.evict(worker.nodeId)
  expect((await disconnected)[2]).toMatchObject({ code: CUT })
})

it('undici does not connect again to a server that a registry refuses in the handshake', async () => {
  const node = await (await testCluster()).issue({ role: 'manager' })
  const authorize = vi.fn().mockImplementationOnce(() => expect.unreachable())
  const registry = createConnectionRegistry({ authorize })
  const hot = hotTls(node, { admit: (socket) => registry.bind(socket, {}) })
  const { dispatcher } = hotDispatcher(hot, (connect) => new undici.Agent({ connect }))
  await expect(download(withoutLength(serverContextOptions(node)), dispatcher)).rejects.toThrow()
  expect(authorize).toHaveBeenCalledOnce()
})

it('a request of node:https that has its whole response gets no error when its identity closes', async () => {
  const { me, worker } = await managerAndWorker()
  const server = createServer(me.serverOptions(), (_, response) => response.setHeader('connection', 'close').end('all'))
  const onError = vi.fn()
  const request = get(await listen(server), worker.clientOptions()).on('error', onError)
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  expect(await text(response)).toBe('all')
  const closed = new Promise((resolve) => request.on('close', resolve))
  await worker.close()
  await closed
  expect(onError).not.toHaveBeenCalled()
})
