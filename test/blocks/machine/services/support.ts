// Replicas on one store, workers whose tasks last until their release, and servers and clients of services.
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, get, type RequestOptions } from 'node:https'
import { join } from 'node:path'
import type { Clock, Signer } from 'leastwise/identity'
import {
  type BlockEvent,
  type CaOptions,
  createNodeKey,
  generateUnlockKey,
  memoryStore,
  type OpenService,
  openCa,
  openIdentity,
  openService,
} from 'leastwise/identity/node'
import { openSecrets, receiveSecrets, type StartingTask } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { onTestFinished } from 'vitest'
import { until } from '../../../support/until.ts'
import { ask, closedAtEnd, listen, newCsr } from '../support.ts'

export const newStorage = () => ({ store: memoryStore(), unlockKey: generateUnlockKey() })

export async function openReplica(
  storage = newStorage(),
  caOptions: Omit<Partial<CaOptions>, 'directory' | 'waitForDirectoryMs'> = {},
) {
  const events: BlockEvent[] = []
  const shared = { ...storage, onEvent: (event: BlockEvent) => void events.push(event) }
  const ca = closedAtEnd(await openCa({ ...caOptions, ...shared }))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const secrets = closedAtEnd(await openSecrets({ ...shared, ca }))
  const identity = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  const server = identity.serveHttps({ tokens, secrets })
  return { storage, ca, tokens, secrets, identity, server, events, url: await listen(server) }
}
export type Replica = Awaited<ReturnType<typeof openReplica>>

type Place = Pick<ReturnType<typeof newStorage>, 'store'> | { readonly directory: string }
type Home = Place & { readonly clock?: Clock; readonly url?: readonly string[] }

/** A worker without `receiveSecrets`, whose requests a test sends itself. */
export async function joinNode(replica: Replica, zone: string | null = 'pay', home: Home = { store: memoryStore() }) {
  const { token } = await replica.tokens.create({ role: 'worker', ...(zone !== null && { zone }) })
  return closedAtEnd(await openIdentity({ url: replica.url, ...home, token, onRenewalFailed: () => undefined }))
}
export type Node = Awaited<ReturnType<typeof joinNode>>

interface WorkerSettings {
  readonly tmpfs?: string
  /** With this, a task that is told to stop goes on for so long, unless the test ends before. */
  readonly stopGraceMs?: number
}

export async function openWorker(replica: Replica, zone?: string | null, home?: Home, settings: WorkerSettings = {}) {
  const identity = await joinNode(replica, zone, home)
  const tasks = new Map<string, StartingTask>()
  const errors: unknown[] = []
  const stop = new AbortController()
  const testEnd = new AbortController()
  const run = async (task: StartingTask): Promise<unknown> => {
    tasks.set(task.taskId, task)
    return await once(settings.stopGraceMs === undefined ? task.signal : testEnd.signal, 'abort')
  }
  const onError = (error: unknown): void => void errors.push(error)
  const stopped = receiveSecrets({ identity, run, signal: stop.signal, onError, ...settings })
  onTestFinished(async () => {
    stop.abort()
    testEnd.abort()
    await stopped
  })
  /** Grants a task, by default with its service as its id, and waits for its start. */
  const start = async (service: string, more: Partial<Parameters<Replica['secrets']['grant']>[0]> = {}) => {
    const grant = { taskId: service, nodeId: identity.nodeId, files: {}, service, ...more }
    await replica.secrets.grant(grant)
    return await until(`the task ${grant.taskId}`, () => tasks.get(grant.taskId) ?? null)
  }
  return { identity, nodeId: identity.nodeId, tasks, errors, start, stop: () => stop.abort() }
}

type Task = Pick<StartingTask, 'directory'>

/** Returns a copy of the task's files as TLS options, as a thief or other software has them. */
export function filesOf({ directory }: Task) {
  const pair = readFileSync(join(directory, 'service.pem'), 'utf8')
  const cert = pair.slice(pair.indexOf('-----BEGIN CERTIFICATE-----'))
  return { key: pair.slice(0, -cert.length), cert, ca: readFileSync(join(directory, 'service-ca.pem'), 'utf8') }
}
export const leafOf = (task: Task): X509Certificate => new X509Certificate(filesOf(task).cert)
export const countCertificates = (pem: string): number => pem.split('BEGIN CERTIFICATE').length - 1

export const serviceOf = async ({ directory }: Task): Promise<OpenService> =>
  closedAtEnd(await openService({ directory }))

/** Serves as a service. The answer is the caller in JSON, or the code of its refusal. `/stream` never ends. */
export async function serveAs(service: OpenService, ...wanted: [] | [{ service: string; zone?: string }]) {
  const server = createServer(service.serverOptions(), (request, response) => {
    try {
      response.write(JSON.stringify(service.peerOf(request, ...wanted)))
      if (request.url !== '/stream') response.end()
    } catch (error) {
      response.writeHead(403).end((error as { code: string }).code)
    }
  })
  return await listen(server)
}

/** Sends a request, by default on a new connection. Returns the body, or `failed` with the code of the error. */
export const call = async (url: string, options: RequestOptions, body?: string): Promise<string> =>
  await ask(url, { agent: false, ...options }, body).catch(
    (error: unknown) => `failed ${(error as { code: string }).code}`,
  )

/** Opens a response that never ends. Returns a function that says whether it was cut. */
export async function openStream(url: string, options: RequestOptions): Promise<() => boolean> {
  const request = get(`${url}/stream`, { agent: false, ...options }).on('error', () => undefined)
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  response.resume().on('error', () => undefined)
  return () => response.closed
}

/** Grants a task, and returns the id of its grant. */
export async function grantId(
  { ca, secrets }: Replica,
  nodeId: string,
  taskId: string,
  terms: object,
): Promise<string> {
  await secrets.grant({ taskId, nodeId, files: {}, ...terms })
  const { set } = JSON.parse(await secrets.assignments({ nodeId, clusterId: ca.clusterId })) as { set: string }
  const { changes } = JSON.parse(set) as { changes: { item: { task?: { id: string; taskId: string } } }[] }
  return changes.find(({ item }) => item.task?.taskId === taskId)!.item.task!.id
}

/** Calls the route for services. */
export async function requestService(replica: Replica, node: Node, grant: string, more: object = {}) {
  const message = JSON.stringify({ grant, csr: await newCsr(), ...more })
  const answer = await call(`${replica.url}/.leastwise/v1/service`, node.clientOptions(), message)
  return (answer.startsWith('{') ? JSON.parse(answer) : { code: answer }) as Partial<
    Record<'bundle' | 'certificate' | 'code', string>
  >
}

/** A key service. `before` runs ahead of each signature of a service's certificate, and may wait or throw. */
export function keyService(key = createNodeKey()) {
  const hooks = { before: (): unknown => undefined }
  const sign: Signer['sign'] = async (data) => {
    if (Buffer.from(data).includes('/service/')) await hooks.before()
    return key.sign(data)
  }
  return { hooks, key: { keyType: key.keyType, publicKey: key.publicKey, sign } satisfies Signer }
}
