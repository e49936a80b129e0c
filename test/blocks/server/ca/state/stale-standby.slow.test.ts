import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { createManualClock, memoryStore, openIdentity, type Store } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { until } from '../../../../support/until.ts'
import { closedAtEnd, listen, memoryCa, testMachine } from '../../../machine/support.ts'
import { send, watchWarnings } from '../../../protocol/support.ts'

it('a store that refuses writes for a day ends open streams, and the server recovers without a call', async () => {
  watchWarnings()
  const clock = createManualClock({ now: Date.now() - 60_000 })
  const primary = memoryStore()
  const first = await memoryCa({ store: primary, clock })
  const identityOptions = { store: memoryStore(), clock }
  await (await openIdentity({ ...identityOptions, ca: first })).close()
  const worker = await testMachine(first)
  await first.close()

  let isStandby = true
  const append: Store['append'] = async (...given) => {
    if (isStandby) throw new Error('the database is read-only')
    return await primary.append(...given)
  }
  await clock.advance(60_000)
  const ca = await memoryCa({ store: { ...primary, append }, clock })
  const me = closedAtEnd(await openIdentity({ ...identityOptions, ca }))
  const url = await listen(
    me.serveHttps({}, ({ method }, response) => (method === 'GET' ? response.write('news') : response.end())),
  )
  const [stream] = (await once(
    get(url, worker.clientOptions()).on('error', () => undefined),
    'response',
  )) as [IncomingMessage]
  const streamEnd = text(stream).catch(() => 'cut')
  const status = async (): Promise<number> => (await send(url, worker.clientOptions()))[0]
  await expect(ca.nodes()).rejects.toThrowCode('STORE_FAILED')
  expect(await status()).toBe(200)

  await clock.advance(25 * 3_600_000)
  await expect(ca.nodes()).rejects.toThrowCode('STORE_FAILED')
  expect(await streamEnd).toBe('cut')
  expect(await status()).toBe(503)

  isStandby = false
  await until('the next write', async () => (await status()) === 200)
})
