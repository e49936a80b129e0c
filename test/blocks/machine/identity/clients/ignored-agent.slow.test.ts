import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { type Ca, type JoiningIdentityOptions, openIdentity } from 'leastwise/identity/node'
import * as undici from 'undici'
import { describe, expect, it, onTestFinished } from 'vitest'
import { watchWarnings } from '../../../protocol/support.ts'
import { ask, closedAtEnd, machineOptions, memoryCa, newGrant, serve, testMachine } from '../../support.ts'

/** A route for joins behind a platform that terminates TLS. */
async function servePlain(ca: Ca): Promise<string> {
  const server = createServer((incoming, response) => {
    void text(incoming).then(async (csr) => response.end(csr && (await ca.sign(csr, newGrant()))))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function warningsOf(ca: Ca, join: NonNullable<JoiningIdentityOptions['join']>): Promise<string[]> {
  const warnings = watchWarnings()
  closedAtEnd(await openIdentity({ ...machineOptions(ca), join }))
  return warnings()
}

describe('the join function of a host', () => {
  const warning = [expect.stringMatching(/without options.agent.*httpsAgent.*dispatcher.*connect/)]

  it('gets a warning if it gives its options to fetch, which ignores the agent', async () => {
    const ca = await memoryCa()
    const url = await servePlain(ca)
    const join = async (body: string, via: object): Promise<string> =>
      await (await fetch(url, { ...via, method: 'POST', body })).text()
    expect(await warningsOf(ca, join)).toEqual(warning)
  })

  it('gets a warning if it uses a request of Node without the agent, as axios does', async () => {
    const ca = await memoryCa()
    const url = await servePlain(ca)
    const join = async (csr: string): Promise<string> =>
      await text(((await once(request(url, { method: 'POST' }).end(csr), 'response')) as [IncomingMessage])[0])
    expect(await warningsOf(ca, join)).toEqual(warning)
  })

  it('gets none if it calls ca.sign itself, also with a request to an external service', async () => {
    const ca = await memoryCa()
    const url = await servePlain(ca)
    const join = async (csr: string): Promise<string> => {
      await (await fetch(url)).text()
      return await ca.sign(csr, newGrant())
    }
    expect(await warningsOf(ca, join)).toEqual([])
  })

  it.each(['agent', 'dispatcher'])('gets none if it uses the %s, also after another request', async (client) => {
    const ca = await memoryCa()
    const plain = await servePlain(ca)
    const url = await serve(
      await testMachine(ca, 'manager'),
      async (incoming) => await ca.sign(await text(incoming), newGrant()),
    )
    const warnings = await warningsOf(ca, async (body, via) => {
      await (await fetch(plain)).text()
      if (client === 'agent') return await ask(url, via, body)
      return await (await undici.fetch(url, { dispatcher: via.dispatcher(undici), method: 'POST', body })).text()
    })
    expect(warnings).toEqual([])
  })

  it('gets none for a transport of its own, while the program sends other requests', async () => {
    const ca = await memoryCa()
    const url = await servePlain(ca)
    let begin = (): void => undefined
    const otherWork = new Promise<void>((resolve) => {
      begin = resolve
    }).then(async () => await (await fetch(url)).text())
    const warnings = await warningsOf(ca, async (csr) => {
      begin()
      await otherWork
      return await ca.sign(csr, newGrant())
    })
    expect(warnings).toEqual([])
  })
})
