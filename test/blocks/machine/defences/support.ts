// Two workers with a node, a host certificate and a service each. The honest one follows the manual. The suspect is a
// copy of the other one's keys in plain servers and clients, which check nothing, and never renew.
import { once } from 'node:events'
import type { IncomingMessage, RequestListener } from 'node:http'
import { createServer, get, type RequestOptions, type ServerOptions } from 'node:https'
import { HOST, type HostPair, hosts, watchPairs } from '../hosts/support.ts'
import { call, filesOf, newStorage, openReplica, openWorker, serviceOf } from '../services/support.ts'
import { listen } from '../support.ts'

export const KINDS = ['node', 'host', 'service'] as const
/** The part of the suspect in a connection. */
export const SIDES = ['client', 'server'] as const
export const CONNECTIONS = ['new', 'open'] as const

export type Kind = (typeof KINDS)[number]
export type Side = (typeof SIDES)[number]
export type Cell = `${Kind} as ${Side}, ${(typeof CONNECTIONS)[number]}`

/** The certificates of this zone last a few seconds. */
export const BRIEF_ZONE = 'brief'
const BRIEF_LIFETIME_MS = 15_000
/** It outlasts each test, so that the end of a task does not pass for a defence. */
const STOP_GRACE_MS = 300_000

export interface Layout {
  readonly honestZone?: string
  readonly suspectZone?: string
  readonly home?: Parameters<typeof openWorker>[2]
  readonly tmpfs?: string
}

/** A server, and the options of its client. */
interface Route {
  readonly url: string
  readonly countRequests: () => number
  readonly clientOptions: () => RequestOptions
}

/** Counts the requests that pass `check`, because a refusal may reach the client too late. `/stream` never ends. */
async function serve(options: ServerOptions, check: (request: IncomingMessage) => unknown = () => undefined) {
  let requestCount = 0
  const handle: RequestListener = (request, response) => {
    try {
      check(request)
    } catch {
      response.writeHead(403).end()
      return
    }
    requestCount += 1
    response.setHeader('connection', 'close').write('served')
    if (request.url !== '/stream') response.end()
  }
  return { url: await listen(createServer(options, handle)), countRequests: () => requestCount }
}

async function passesAnew({ url, countRequests, clientOptions }: Route): Promise<boolean> {
  const countBefore = countRequests()
  // A closed identity throws instead of giving options.
  await Promise.try(async () => await call(url, clientOptions())).catch(() => undefined)
  return countRequests() > countBefore
}

/** Opens a response that never ends. Returns a function that says whether it is open. */
async function holdOpen({ url, clientOptions }: Route): Promise<() => boolean> {
  const request = get(`${url}/stream`, { agent: false, ...clientOptions() }).on('error', () => undefined)
  const [response] = (await once(request, 'response').catch(() => [])) as [IncomingMessage?]
  response?.resume().on('error', () => undefined)
  return () => response?.statusCode === 200 && !response.closed
}

export async function openScene({ honestZone = 'pay', suspectZone = 'pay', home, ...files }: Layout) {
  const temporary = { zones: [BRIEF_ZONE], lifetimeMs: BRIEF_LIFETIME_MS }
  const replica = await openReplica(newStorage(), { hosts, temporary })
  const honest = await openWorker(replica, honestZone, home, { stopGraceMs: STOP_GRACE_MS, ...files })
  const suspect = await openWorker(replica, suspectZone)
  const [task, suspectTask] = await Promise.all([honest.start('billing'), suspect.start('web')])
  const { identity } = honest
  const service = await serviceOf(task)

  const { cert, key } = suspect.identity.tls()
  const [hostPair] = await watchPairs(suspect.identity)
  const copies: Record<Kind, HostPair> = {
    node: { cert, key: key.toString() },
    host: hostPair!,
    service: filesOf(suspectTask),
  }
  const nodeServer = await serve(identity.serverOptions(), (request) => identity.peerOf(request))
  const serviceServer = await serve(service.serverOptions(), (request) => service.peerOf(request))
  const honestServers = { node: nodeServer, host: nodeServer, service: serviceServer }
  const honestClients = {
    node: () => identity.clientOptions({ role: 'worker' }),
    // The client of a host is other software, which gets each change of the roots from its machine.
    host: () => ({ ca: identity.trustBundle, servername: HOST }),
    service: () => service.clientOptions({ service: 'web' }),
  }

  const probes = new Map<Cell, () => boolean | Promise<boolean>>()
  const addProbes = async (kind: Kind, side: Side, route: Route): Promise<void> => {
    probes.set(`${kind} as ${side}, new`, async () => await passesAnew(route))
    probes.set(`${kind} as ${side}, open`, await holdOpen(route))
  }
  for (const kind of KINDS) {
    const carelessClient = () => ({ ...copies[kind], rejectUnauthorized: false })
    await addProbes(kind, 'client', { ...honestServers[kind], clientOptions: carelessClient })
    await addProbes(kind, 'server', { ...(await serve(copies[kind])), clientOptions: honestClients[kind] })
  }
  /** Tries each cell, and returns those in which the suspect passes. */
  const passingCells = async (): Promise<Cell[]> => {
    const cells: Cell[] = []
    for (const [cell, passes] of probes) if (await passes()) cells.push(cell)
    return cells.toSorted()
  }
  return { replica, honest, suspect, task, service, passingCells }
}
export type Scene = Awaited<ReturnType<typeof openScene>>
