// Each client of `openService` outlasts its first certificate, and no object that it hands out shows a key in a log.
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { Agent, createServer, get, type RequestOptions } from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { format, inspect } from 'node:util'
import * as undici from 'undici'
import { describe, expect, it } from 'vitest'
import { findKey } from '../../../support/find-key.ts'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { listen } from '../support.ts'
import { call, filesOf, leafOf, openReplica, openWorker, serviceOf } from './support.ts'

const BILLING = { service: 'billing' }

/** Returns what a logger, an uncaught error and JSON print of a value. */
function print(value: unknown): string {
  const everything = { depth: 8, showHidden: true, maxStringLength: null }
  return [
    inspect(value, everything),
    inspect(value, { ...everything, customInspect: false }),
    format('%j', value),
  ].join()
}

describe('the clients of a service', requires('tmpfs'), () => {
  it('connect after the first certificate has expired, and hand out no object whose log has a key', async () => {
    const worker = await openWorker(await openReplica())
    const [billingTask, webTask] = [
      await worker.start('billing'),
      await worker.start('web', { serviceLifetimeMs: 10_000 }),
    ]
    const [billing, web] = [await serviceOf(billingTask), await serviceOf(webTask)]
    const [firstFiles, firstExpiry] = [filesOf(webTask), leafOf(webTask).validToDate.getTime()]
    const handedOut: Record<string, unknown> = { web, billing, serverOptions: billing.serverOptions() }
    const server = createServer(billing.serverOptions(), (request, response) => {
      Object.assign(handedOut, { server, servedRequest: request, servedResponse: response })
      response.writeHead(200, { connection: 'close' }).end('served')
    })
    const url = await listen(server)

    const withHttps = (name: string, options: RequestOptions) => async (): Promise<string> => {
      const [response] = (await once(get(url, options), 'response')) as [IncomingMessage]
      Object.assign(handedOut, { [name]: options, [`response of ${name}`]: response })
      return await text(response)
    }
    const trust = { ca: firstFiles.ca, servername: 'billing' }
    const dispatcher = web.dispatcher(undici, BILLING)
    const clients = [
      withHttps('clientOptions', web.clientOptions(BILLING)),
      withHttps('tls', web.tls(trust)),
      withHttps('an agent', { agent: new Agent(web.tls(trust)) }),
      async (): Promise<string> => await (await undici.fetch(url, { dispatcher })).text(),
    ]

    await sleep(firstExpiry + 1500 - Date.now())
    // On a busy machine, a renewal may come late. A client with the first certificate would never get an answer.
    for (const client of clients)
      expect(await until('an answer', async () => await client().catch(() => null))).toBe('served')
    expect(await call(url, { ...firstFiles, servername: 'billing' })).toMatch(/^failed /)

    const keys = [firstFiles.key, filesOf(webTask).key, filesOf(billingTask).key]
    const leaks = Object.entries({ ...handedOut, dispatcher }).flatMap(([name, value]) => {
      const log = print(value)
      return keys.flatMap((key) => findKey(log, key)).map((form) => `${name}, as ${form}`)
    })
    expect(leaks).toEqual([])
  })
})
