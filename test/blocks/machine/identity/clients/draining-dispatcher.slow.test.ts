// The dispatchers of nodes, services and the manager share this code.
import { createSecureServer } from 'node:http2'
import { connect, createServer, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import * as undici from 'undici'
import { expect, it } from 'vitest'
import { listenForTest } from '../../../../support/forward-proxy.ts'
import { closedAtEnd, machineOptions, memoryCa } from '../../support.ts'

const ONE_WAY_MS = 30

function forwardLate(from: Socket, to: Socket): void {
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), ONE_WAY_MS))
  from.on('close', () => setTimeout(() => to.end(), ONE_WAY_MS))
  from.on('error', () => undefined)
}

/** Returns a URL for the server at this address, on whose route several requests are always in transit. */
async function behindSlowLink(address: string): Promise<string> {
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: Number(new URL(`https://${address}`).port), noDelay: true })
    forwardLate(near, far)
    forwardLate(far, near)
  })
  return `https://${await listenForTest(relay)}`
}

it('a dispatcher with allowH2 loses no request with a body when its server renews', async () => {
  const ca = await memoryCa()
  const server = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  const client = closedAtEnd(await openIdentity(machineOptions(ca)))
  const http2Server = createSecureServer(server.serverOptions(), (request, response) => {
    text(request).then(
      (body) => response.end(body),
      () => undefined,
    )
  })
  const url = await behindSlowLink(await listenForTest(http2Server))
  const dispatcher = client.dispatcher(undici, { role: 'manager' }, { allowH2: true })
  const post = async (): Promise<string> =>
    await undici.fetch(url, { dispatcher, method: 'POST', body: 'sent' }).then(
      async (response) => await response.text(),
      (error: unknown) => String((error as Error).cause),
    )
  let isDrained = false
  http2Server.once('session', (session) => session.once('close', () => (isDrained = true)))
  await post()

  const answers: Promise<string>[] = []
  const renewed = server.renewNow()
  const hasDrained = (): boolean => isDrained
  while (!hasDrained()) {
    answers.push(post())
    await sleep(ONE_WAY_MS / 3)
  }
  await renewed
  expect(new Set(await Promise.all(answers))).toEqual(new Set(['sent']))
  await dispatcher.close()
})
