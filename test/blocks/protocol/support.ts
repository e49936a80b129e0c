// A server of `serveHttps` with its CA, tokens and secrets in memory, and machines that have its `url`.
import { once } from 'node:events'
import type { IncomingMessage, RequestListener } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import { text } from 'node:stream/consumers'
import { connect, type TLSSocket } from 'node:tls'
import {
  type CaOptions,
  createManualClock,
  memoryStore,
  type OpenIdentity,
  openCa,
  openIdentity,
  type ServeHttpsOptions,
  type Store,
  type UrlIdentityOptions,
} from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { onTestFinished, vi } from 'vitest'
import { closedAtEnd, listen, newGrant } from '../machine/support.ts'

export const V1 = '/.leastwise/v1/'
export const ANONYMOUS = { rejectUnauthorized: false, agent: false } as const

export type MachineOptions = Partial<Omit<UrlIdentityOptions, 'directory'>> & { readonly store?: Store }
type ServerOptions = Pick<UrlIdentityOptions, 'clock' | 'onEvent'> &
  Pick<CaOptions, 'hosts'> & {
    readonly store?: Store
    readonly lifetimeMs?: number
  }

export async function openServer({
  store = memoryStore(),
  lifetimeMs = 86_400_000,
  hosts,
  ...shared
}: ServerOptions = {}) {
  const ca = closedAtEnd(await openCa({ ...shared, store, lifetimeMs, hosts }))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, store, trustBundle: () => ca.trustBundle }))
  const secrets = closedAtEnd(await openSecrets({ store: memoryStore(), unlockKey: generateUnlockKey(), ca }))
  const me = closedAtEnd(await openIdentity({ ...shared, store: memoryStore(), ca }))
  /** The requests that have reached the host's listener. */
  const reached: string[] = []
  const listener: RequestListener = (incoming, response) => {
    reached.push(incoming.url ?? '')
    response.end('host')
  }
  const serve = async (options: ServeHttpsOptions = { tokens, secrets }) => {
    const server = me.serveHttps(options, listener)
    return { server, url: await listen(server) }
  }
  const { server, url } = await serve()
  const newToken = async (terms: Partial<Parameters<typeof tokens.create>[0]> = {}): Promise<string> =>
    (await tokens.create({ role: 'worker', ...terms })).token
  const join = async (options: MachineOptions = {}): Promise<OpenIdentity> => {
    const token = 'token' in options ? options.token : await newToken()
    return closedAtEnd(await openIdentity({ store: memoryStore(), url, ...options, token }))
  }
  return { ca, tokens, secrets, me, store, server, url, reached, serve, newToken, join }
}

/** A server, and the store of one of its workers whose certificate ended a day ago. */
export async function withExpiredWorker() {
  const [store, own, grant] = [memoryStore(), memoryStore(), newGrant()]
  const clock = createManualClock({ now: Date.now() - 2 * 86_400_000 })
  const then = await openCa({ store, clock, lifetimeMs: 86_400_000 })
  const sign = async (csr: string): Promise<string> => await then.sign(csr, grant)
  await (await openIdentity({ store: own, clock, trustBundle: then.trustBundle, join: sign, renew: sign })).close()
  await then.close()
  // `openSecrets` warns of a new state beside a CA with workers.
  const quiet = vi.spyOn(process, 'emitWarning').mockReturnValue()
  return { ...(await openServer({ store }).finally(() => quiet.mockRestore())), own, nodeId: grant.nodeId }
}

/** Sends a request, and returns its status and its body. */
export async function send(url: string, options: RequestOptions, body: unknown = {}): Promise<[number, string]> {
  const sent = request(url, { method: 'POST', ...options }).on('error', () => undefined)
  sent.end(typeof body === 'string' ? body : JSON.stringify(body))
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  return [response.statusCode ?? 0, await text(response)]
}

/** Calls a route, and returns the JSON of its response. */
export const call = async (url: string, route: string, options: RequestOptions, body: unknown = {}) =>
  JSON.parse((await send(url + V1 + route, options, body))[1]) as Record<string, string | undefined>

/** Opens a TLS connection without a certificate. */
export async function dial(url: string): Promise<TLSSocket> {
  const socket = connect({ host: '127.0.0.1', port: Number(new URL(url).port), rejectUnauthorized: false })
  onTestFinished(() => void socket.destroy())
  await once(
    socket.on('error', () => undefined),
    'secureConnect',
  )
  return socket
}

/** Collects the messages of the process's warnings. */
export function watchWarnings(): () => string[] {
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  return () => warning.mock.calls.map(([message]) => String(message))
}

/** Nothing listens on this port of loopback. */
export const DOWN = 'https://127.0.0.1:1'
