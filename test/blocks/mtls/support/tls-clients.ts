// Sends one request with each kind of client that takes our TLS options, agents, dispatchers or channels.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { Agent, get, type RequestOptions } from 'node:https'
import { text } from 'node:stream/consumers'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import type { HotHttp2 } from 'leastwise/identity/node/parts'
import * as undici from 'undici'
import { onTestFinished } from 'vitest'
import { WebSocket } from 'ws'

export type ServerCheck = NonNullable<ConnectionOptions['checkServerIdentity']>

/** The settings that carry a check of the application. */
interface OwnCheck {
  readonly checkServerIdentity?: ServerCheck
}

export interface Client {
  /** The default is HTTP/1.1. */
  readonly protocol?: 'h2'
  /** Resolves after the response, and rejects if there is none. */
  readonly send: (port: number, own: OwnCheck) => Promise<unknown>
  /** The TLS options from which a library such as axios builds its own tunnel through a proxy. */
  readonly copiedOptions?: () => object
}

export const HOST = '127.0.0.1'

/** Returns a function that creates one client for each port, and closes it when the test ends. */
function oneForEachPort<Kept extends { close: () => void }>(create: (port: number) => Kept): (port: number) => Kept {
  const clients = new Map<number, Kept>()
  onTestFinished(() => {
    for (const client of clients.values()) client.close()
  })
  return (port) => {
    const client = clients.get(port) ?? create(port)
    clients.set(port, client)
    return client
  }
}

/** Returns an agent of Node that keeps its connections until the test ends. */
export function keepAliveAgent(options: object = {}): Agent {
  const agent = new Agent({ ...options, keepAlive: true })
  onTestFinished(() => agent.destroy())
  return agent
}

/** A client of `node:https`, which makes its options anew for each request. */
export const withHttps = (optionsOf: () => RequestOptions): Client => ({
  send: async (port, own) => {
    const [response] = (await once(get({ ...optionsOf(), ...own, host: HOST, port }), 'response')) as [IncomingMessage]
    await text(response)
  },
  copiedOptions: () => {
    const { agent, ...options } = optionsOf()
    return { ...options, ...(agent instanceof Agent && agent.options) }
  },
})

export const withAgent = (agent: Agent): Client => withHttps(() => ({ agent }))

export const withWebSocket = (optionsOf: () => object): Client => ({
  send: async (port, own) => {
    const socket = new WebSocket(`wss://${HOST}:${port}`, { ...optionsOf(), ...(own as object) })
    await once(socket, 'open')
    socket.terminate()
  },
})

/** A request of `fetch` cannot bring a check. So `create` gets that check, and its dispatcher sends one request. */
export function withFetch(create: (connect: OwnCheck) => undici.Dispatcher): Client {
  const open = (own: OwnCheck): undici.Dispatcher => {
    const dispatcher = create(own)
    onTestFinished(async () => await dispatcher.destroy())
    return dispatcher
  }
  const shared = open({})
  return {
    send: async (port, own) => {
      const dispatcher = own.checkServerIdentity === undefined ? shared : open(own)
      await (await undici.fetch(`https://${HOST}:${port}`, { dispatcher })).text()
    },
  }
}

export function withGrpc(channelTo: (target: string) => grpc.Channel): Client {
  const clientFor = oneForEachPort(
    (port) => new grpc.Client('', grpc.credentials.createInsecure(), { channelOverride: channelTo(`${HOST}:${port}`) }),
  )
  return {
    protocol: 'h2',
    send: async (port) =>
      await new Promise((resolve, reject) => {
        const done = (error: Error | null): void => (error === null ? resolve(null) : reject(error))
        clientFor(port).makeUnaryRequest('/test.Service/Ask', () => Buffer.alloc(0), String, '', done)
      }),
  }
}

export function withHttp2(open: (url: string) => HotHttp2): Client {
  const clientFor = oneForEachPort((port) => open(`https://${HOST}:${port}`))
  return {
    protocol: 'h2',
    send: async (port) => {
      const stream = await clientFor(port).request('GET', '/', {}, {})
      if ((await text(stream)) === '') throw new Error('the stream has ended without a response')
    },
  }
}

/** Writes its request by hand, on a new connection each time. */
export const withSocket = (dial: (where: { host: string; port: number } & OwnCheck) => TLSSocket): Client => ({
  send: async (port, own) => {
    const socket = dial({ host: HOST, port, ...own })
    socket.write('GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n')
    await text(socket)
  },
})
