import { connect, createServer, type Socket } from 'node:net'
import { asError } from '@leastwise/base'
import { createManualClock } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { listenForTest } from '../../support/forward-proxy.ts'
import { DOWN, openServer } from './support.ts'

const ignore = (): void => undefined

function passOn(client: Socket, url: string): void {
  client.pipe(connect(Number(new URL(url).port), '127.0.0.1').on('error', ignore)).pipe(client)
}

/** Starts a proxy that passes TLS through to `url`. `onManagerName` gets each connection for `swarm-manager`. */
async function startProxy(url: string, onManagerName: (client: Socket) => unknown): Promise<string> {
  const proxy = createServer((client) => {
    client.on('error', ignore).once('data', (hello: Buffer) => {
      client.pause().unshift(hello)
      if (hello.includes('swarm-manager')) onManagerName(client)
      else passOn(client, url)
    })
  })
  return `https://${await listenForTest(proxy)}`
}

describe('a worker behind a proxy that routes by SNI', () => {
  it.for([
    ['closes the connection', (client: Socket) => client.end()],
    ['resets the connection', (client: Socket) => client.resetAndDestroy()],
    ['sends the alert unrecognized_name', (client: Socket) => client.end(Buffer.from('15030300020270', 'hex'))],
  ] as const)('waits, and names swarm-manager, if the proxy %s', async ([, refuse]) => {
    const [{ url, join }, stop] = [await openServer(), new AbortController()]
    const options = { signal: stop.signal, onRenewalFailed: (error: Error) => stop.abort(error) }
    await expect(join({ ...options, url: await startProxy(url, refuse) })).rejects.toThrow(/SNI.*swarm-manager/)
    expect(stop.signal.reason).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
  })

  it.for([
    ['a valid certificate', 0, /^(?!.*clock).*swarm-manager/],
    ['an expired certificate', -200, /check the clocks.*swarm-manager/],
    ['a certificate of the future', 1, /check the clocks.*swarm-manager/],
  ] as const)('fails at once, and names the causes, if the proxy shows %s', async ([, days, words]) => {
    const { url, join } = await openServer()
    const other = await openServer({ clock: createManualClock({ now: Date.now() + days * 86_400_000 }) })
    const joining = join({ url: await startProxy(url, (client) => passOn(client, other.url)) })
    await expect(joining).rejects.toThrowCode('PEER_UNTRUSTED')
    await expect(joining).rejects.toThrow(words)
  })
})

describe('a worker whose server has another CA', () => {
  it('names the loss of data and a missed rotation, and does not advise to remove its identity', async () => {
    const [{ url, join }, other] = [await openServer(), await openServer()]
    const onClient = vi.fn((client: Socket) => passOn(client, url))
    const worker = await join({ url: await startProxy(url, onClient), onRenewalFailed: ignore })
    // A new certificate needs a new connection.
    await worker.renewNow()
    onClient.mockImplementation((client) => passOn(client, other.url))
    const renewing = worker.renewNow()
    await expect(renewing).rejects.toThrowCode('PEER_UNTRUSTED')
    await expect(renewing).rejects.toThrow(/^(?!.*remove).*lost its data.*root rotation; see docs\/operations\/outages/)
  })
})

describe('a worker whose server takes 12 seconds for a handshake', () => {
  it.for([
    ['waits if that is its only server', [], /^renewed$/],
    ['hangs up if it has another server', [DOWN], /no handshake/],
  ] as const)('%s', async ([, others, outcome]) => {
    const { url, join } = await openServer()
    const onClient = vi.fn((client: Socket) => passOn(client, url))
    const worker = await join({ url: [await startProxy(url, onClient), ...others], onRenewalFailed: ignore })
    // A new certificate needs a new connection.
    await worker.renewNow()
    const queued = new Promise<Socket>((resolve) => void onClient.mockImplementationOnce(resolve))
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const renewal = worker.renewNow().then(
      () => 'renewed',
      (error: unknown) => asError(error).message,
    )
    const client = await queued
    vi.advanceTimersByTime(12_000).useRealTimers()
    passOn(client, url)
    expect(await renewal).toMatch(outcome)
  })
})
