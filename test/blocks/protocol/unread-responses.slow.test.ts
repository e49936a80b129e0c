import { once } from 'node:events'
import { connect, type TLSSocket } from 'node:tls'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../../support/until.ts'
import { call, openServer, V1, watchWarnings } from './support.ts'

const requestFor = (path: string): string =>
  `POST ${path} HTTP/1.1\r\nhost: server\r\ncontent-length: 10\r\n\r\n{"csr":""}`
const RENEWAL = requestFor(`${V1}renew`)

async function setUp() {
  const opened = await openServer()
  const worker = await opened.join()
  const renew = vi.spyOn(opened.ca, 'renew').mockResolvedValue('certificate')
  /** Opens a connection of the worker, and returns both of its ends. */
  const dial = async () => {
    const address = { host: '127.0.0.1', port: Number(new URL(opened.url).port), servername: 'swarm-manager' }
    const client = connect({ ...worker.tls(), ca: worker.trustBundle, ...address }).on('error', () => undefined)
    onTestFinished(() => void client.destroy())
    const [accepted] = (await once(opened.server, 'secureConnection')) as [TLSSocket]
    return { client, accepted }
  }
  return { ...opened, worker, renew, dial, warnings: watchWarnings() }
}

describe('the unread responses of a node', () => {
  it('cost its oldest connection above 16, and requests that wait for the server do not count', async () => {
    const { url, worker, renew, dial, warnings } = await setUp()
    const endWaits: ((certificate: string) => void)[] = []
    renew.mockImplementation(async (csr) =>
      csr === 'slow' ? await new Promise((resolve) => endWaits.push(resolve)) : 'quick',
    )
    const slowCalls = Array.from(
      { length: 20 },
      async () => await call(url, 'renew', worker.clientOptions(), { csr: 'slow' }),
    )
    await until('the slow requests', () => endWaits.length === 20)

    const sockets: TLSSocket[] = []
    while (sockets.length < 17) {
      const { client, accepted } = await dial()
      // No write ends, as when the buffers of the network are full.
      Object.assign(accepted, { _write: () => undefined, _writev: () => undefined })
      client.write(RENEWAL)
      await until('the response', () => accepted.writableLength > 0)
      sockets.push(accepted)
    }
    await until('the warning', () => warnings().length > 0)
    expect(warnings()).toEqual([expect.stringContaining(`the node ${worker.nodeId} does not read`)])
    expect(sockets.map(({ destroyed }) => destroyed)).toEqual(sockets.map((_, index) => index === 0))

    for (const endWait of endWaits) endWait('late')
    for (const response of await Promise.all(slowCalls)) expect(response).toEqual({ certificate: 'late' })
  })

  it('include those that it has requested ahead, whose work is then dropped', async () => {
    const { renew, dial } = await setUp()
    renew.mockReturnValue(new Promise(() => undefined))
    const { client, accepted } = await dial()
    client.write(RENEWAL.repeat(100))
    await until('the cut', () => accepted.destroyed)
    expect(renew.mock.calls.length).toBeLessThanOrEqual(17)
  })

  it.for([
    ['responses that it has read', RENEWAL, 16],
    ["the host's own routes", requestFor('/own'), 100],
  ] as const)('do not include %s', async ([, request, count]) => {
    const { dial, warnings } = await setUp()
    const { client } = await dial()
    let received = ''
    client.on('data', (data) => (received += String(data)))
    for (const round of [1, 2, 3]) {
      client.write(request.repeat(count))
      await until('the responses', () => received.match(/200 OK/g)?.length === round * count)
    }
    expect(warnings()).toEqual([])
  })
})
