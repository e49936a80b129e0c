import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import type { Dice } from './dice.ts'

export interface FaultyProxy {
  readonly url: string
  /** `drop` loses some responses. `delay` cuts the client off, and delivers its request later. */
  fault: 'delay' | 'drop' | null
}

/** Most writes are longer than this, and most reads are not. */
const SHORT_REQUEST_BYTES = 400
const ignore = (): void => undefined

/** Opens a proxy to a database on loopback, until the end of the test. */
export async function openFaultyProxy(databaseUrl: string, { below }: Dice): Promise<FaultyProxy> {
  const url = new URL(databaseUrl)
  const port = Number(url.port)
  const server = createServer({ noDelay: true }, (client) => {
    const database = connect({ port, host: '127.0.0.1', noDelay: true })
    let sent: Promise<unknown> = Promise.resolve()
    client.on('error', ignore).on('close', () => void sent.then(() => database.end()))
    client.on('data', (data) => {
      if (proxy.fault === 'delay' && data.length > SHORT_REQUEST_BYTES) {
        client.destroy()
        sent = pause(below(500))
      }
      sent = sent.then(() => database.write(data))
    })
    database.on('error', ignore).on('close', () => client.destroy())
    database.on('data', (data) => {
      if (proxy.fault === 'drop' && below(4) === 0) {
        database.pause()
        setTimeout(() => database.destroy(), below(600))
      } else client.write(data)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  url.port = String((server.address() as AddressInfo).port)
  const proxy: FaultyProxy = { url: url.href, fault: null }
  return proxy
}
