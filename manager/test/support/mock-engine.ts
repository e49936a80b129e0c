import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { constants } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'

/** The fields of a container's configuration that tests read. */
export interface MockConfig {
  readonly Image?: string
  readonly Labels: Readonly<Record<string, string>>
  readonly HostConfig?: { readonly Mounts: readonly { readonly Source: string }[]; readonly [name: string]: unknown }
  readonly [name: string]: unknown
}

/** A container without a process. The test prints and exits for it, and SIGKILL ends it. */
export class MockContainer {
  readonly signals: string[] = []
  readonly attached: Socket[] = []
  readonly waiting: ServerResponse[] = []
  readonly watching: ServerResponse[] = []
  readonly config: MockConfig
  isRunning = false
  exitCode = 0
  /** With this time in seconds, the container is listed as `created`, and only among all containers. */
  createdAt: number | null = null
  /** The exit code of each command that is run in the container; null if the command hangs. */
  execCode: number | null = 1

  constructor(config: MockConfig) {
    this.config = config
  }
  /** The directory that is mounted at `/run/secrets`. */
  get secrets(): string {
    return this.config.HostConfig?.Mounts[0]?.Source ?? ''
  }
  print(stream: 1 | 2, printed: string): void {
    const header = Buffer.from([stream, 0, 0, 0, 0, 0, 0, 0])
    header.writeUInt32BE(Buffer.byteLength(printed), 4)
    for (const socket of this.attached) socket.write(Buffer.concat([header, Buffer.from(printed)]))
  }
  /** Reports a signal as the engine does, whoever has asked for it. */
  reportSignal(signal: number): void {
    const event = { Action: 'kill', Actor: { Attributes: { signal: String(signal) } } }
    for (const response of this.watching) response.write(`${JSON.stringify(event)}\n`)
  }
  exit(code: number): void {
    for (const response of this.watching.splice(0)) response.write('{"Action":"die"}\n')
    this.isRunning = false
    this.exitCode = code
    for (const socket of this.attached.splice(0)) socket.end()
    for (const response of this.waiting.splice(0)) response.end(JSON.stringify({ StatusCode: code }))
  }
}

export const mockDigestOf = (content: string): string => `sha256:${createHash('sha256').update(content).digest('hex')}`

const answer = (response: ServerResponse, status: number, body?: unknown): void => {
  response.writeHead(status).end(JSON.stringify(body))
}

/** The part of the Docker Engine API that a worker uses, on a socket of the test. */
export class MockEngine {
  readonly socket = join(tempDir(), 'engine.sock')
  readonly containers = new Map<string, MockContainer>()
  /** The digests that can be pulled, by `NAME:TAG` and by `NAME:DIGEST`. */
  readonly registry = new Map<string, string>()
  /** The configurations of the images that the engine has, by reference. */
  readonly images = new Map<string, object>()
  /** Further fields of the images, such as `Architecture`, by reference. */
  readonly imageFields = new Map<string, object>()
  readonly pulls: { readonly image: string; readonly login: unknown; readonly response: ServerResponse }[] = []
  /** The API versions that the engine accepts, by their minor numbers. It refuses a request without a version. */
  versions = { oldest: 12, newest: 41 }
  /** The minor number of the API version of the last request. */
  lastVersion = 0
  /** Each request as `METHOD URL BODY`, without its version. */
  readonly requests: string[] = []
  /** The error with which each start fails; null for none. */
  startError: string | null = null
  /** The error with which each creation of a container fails; null for none. */
  createError: string | null = null
  /** The labels of the named volumes. A container creates the volumes that it mounts. */
  readonly volumes = new Map<string, object | null>()
  /** The modes of the files in all containers, by the last part of their paths. */
  readonly fileModes = new Map<string, number>()
  /** Called when a container starts. */
  onStart: (container: MockContainer) => void = () => undefined
  /** How long the list of all running containers takes, in milliseconds. */
  listDelayMs = 0
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer((request, response) => void this.#serve(request, response)).on(
    'connection',
    (socket) => this.#sockets.add(socket.on('error', () => undefined)),
  )

  static async start(): Promise<MockEngine> {
    const engine = new MockEngine()
    await engine.listen()
    onTestFinished(async () => {
      await engine.goAway()
    })
    return engine
  }
  async listen(): Promise<void> {
    await once(this.#server.listen(this.socket), 'listening')
  }
  /** Cuts all connections, and refuses new ones until `listen`. The containers stay. */
  async goAway(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    for (const socket of this.#sockets) socket.destroy()
    for (const { attached, waiting } of this.containers.values()) attached.length = waiting.length = 0
    await closed
  }
  /** Resolves when the container of this task runs. */
  async containerOf(taskId: string): Promise<MockContainer> {
    const isMeant = ({ config, isRunning }: MockContainer): boolean =>
      isRunning && config.Labels['leastwise.task'] === taskId
    return await until(`the container of ${taskId}`, () => [...this.containers.values()].find(isMeant) ?? null)
  }

  #pull(query: URLSearchParams, request: IncomingMessage, response: ServerResponse): void {
    const [name, auth] = [query.get('fromImage') ?? '', request.headers['x-registry-auth']]
    const image = `${name}:${query.get('tag') ?? ''}`
    const login: unknown = typeof auth === 'string' ? JSON.parse(Buffer.from(auth, 'base64url').toString()) : null
    this.pulls.push({ image, login, response })
    response.writeHead(200).write('{"status":"Pulling"}\r\n')
    if (name.endsWith('/hangs')) return
    const digest = this.registry.get(image)
    if (digest !== undefined && !this.images.has(`${name}@${digest}`)) this.images.set(`${name}@${digest}`, {})
    const last =
      digest === undefined ? { errorDetail: { message: 'manifest\nunknown' } } : { status: `Digest: ${digest}` }
    response.end(`${JSON.stringify(last)}\r\n`)
  }
  #list(query: URLSearchParams): readonly object[] {
    const { label, volume } = JSON.parse(query.get('filters') ?? '{}') as Partial<Record<string, readonly [string]>>
    const [key, value] = label?.[0].split('=') ?? []
    return [...this.containers]
      .filter(
        ([, { config }]) =>
          key === undefined || (key in config.Labels && (value ?? config.Labels[key]) === config.Labels[key]),
      )
      .filter(
        ([, { config }]) =>
          volume === undefined || config.HostConfig?.Mounts.some(({ Source }) => Source === volume[0]) === true,
      )
      .filter(([, { createdAt }]) => createdAt === null || query.has('all'))
      .map(([name, { config, isRunning, createdAt }]) => ({
        Id: name,
        State: isRunning ? 'running' : 'exited',
        ...(createdAt !== null && { State: 'created', Created: createdAt }),
        Names: [`/${name}`],
        Labels: config.Labels,
      }))
  }
  #watch(query: URLSearchParams, response: ServerResponse): void {
    const { container: ids } = JSON.parse(query.get('filters') ?? '') as { readonly container: readonly string[] }
    response.flushHeaders()
    for (const { config, watching } of this.containers.values())
      if (ids.includes(mockDigestOf(JSON.stringify(config)).slice('sha256:'.length))) watching.push(response)
  }
  #act(name: string, action: string, query: URLSearchParams, response: ServerResponse): void {
    const container = this.containers.get(name)
    const mode = this.fileModes.get(query.get('path')?.split('/').at(-1) ?? '')
    if (mode !== undefined)
      response.writeHead(200, { 'x-docker-container-path-stat': btoa(JSON.stringify({ mode })) }).end()
    else if (container === undefined || action === 'archive') answer(response, 404, { message: 'No such container' })
    else if (action === 'json')
      answer(response, 200, { State: { Running: container.isRunning, ExitCode: container.exitCode, Pid: 0 } })
    else if (action === 'exec') answer(response, 201, { Id: name })
    else if (action === 'start' && this.startError !== null) answer(response, 400, { message: this.startError })
    else if (action === 'wait') {
      response.flushHeaders()
      container.waiting.push(response)
    } else if (action === 'attach') {
      response.socket!.write('HTTP/1.1 200 OK\r\nContent-Type: application/vnd.docker.raw-stream\r\n\r\n')
      container.attached.push(response.socket!)
    } else {
      if (action === 'start') this.#start(container)
      if (action === 'kill') container.signals.push(query.get('signal') ?? '')
      if (action === 'kill') container.reportSignal(constants.signals[query.get('signal') as NodeJS.Signals])
      if (action === '' || query.get('signal') === 'SIGKILL') container.exit(137)
      if (action === '') this.containers.delete(name)
      answer(response, 204)
    }
  }
  #start(container: MockContainer): void {
    container.isRunning = true
    this.onStart(container)
  }
  #volume(name: string, body: string, response: ServerResponse): void {
    const { Name = name, Labels = null } = JSON.parse(body || '{}') as { Name?: string; Labels?: object }
    if (name === 'create' && !this.volumes.has(Name)) this.volumes.set(Name, Labels)
    const found = { Name, Driver: 'local', Mountpoint: `/volumes/${Name}`, Labels: this.volumes.get(Name) }
    if (this.volumes.has(Name)) answer(response, 200, found)
    else answer(response, 404, { message: 'no such volume' })
  }
  #create(name: string, body: string, response: ServerResponse): void {
    const config = JSON.parse(body) as MockConfig
    this.containers.set(name, new MockContainer(config))
    for (const { Source } of config.HostConfig?.Mounts ?? [])
      if (!Source.startsWith('/') && !this.volumes.has(Source)) this.volumes.set(Source, null)
    answer(response, 201, { Id: mockDigestOf(body).slice('sha256:'.length) })
  }
  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await text(request).catch(() => '')
    const { oldest, newest } = this.versions
    const [, minor = '0', url = ''] = /^(?:\/v1\.(\d+))?(.*)$/.exec(request.url ?? '') ?? []
    if (url === '/containers/json' && this.listDelayMs > 0) await sleep(this.listDelayMs)
    if (url === '/_ping') response.writeHead(200, { 'api-version': `1.${newest}` }).end('OK')
    else if (url === '/version')
      answer(response, 200, { ApiVersion: `1.${newest}`, MinAPIVersion: `1.${oldest}`, Os: 'linux', Arch: 'amd64' })
    else if (Number(minor) < oldest || Number(minor) > newest) answer(response, 400, { message: 'unsupported version' })
    else {
      this.lastVersion = Number(minor)
      this.#route(url, body, request, response)
    }
  }
  #route(url: string, body: string, request: IncomingMessage, response: ServerResponse): void {
    this.requests.push(`${request.method ?? ''} ${url} ${body}`)
    const { pathname, searchParams: query } = new URL(url, 'http://engine')
    const [, kind, name = '', action = ''] = pathname.split('/')
    if (pathname === '/images/create') this.#pull(query, request, response)
    else if (pathname === '/events') this.#watch(query, response)
    else if (kind === 'networks') answer(response, 200, {})
    else if (kind === 'volumes') this.#volume(name, body, response)
    else if (kind === 'images') {
      const reference = pathname.slice('/images/'.length, -'/json'.length)
      const config = this.images.get(reference)
      answer(
        response,
        config === undefined ? 404 : 200,
        config && { Id: mockDigestOf(reference), Config: config, ...this.imageFields.get(reference) },
      )
    } else if (kind === 'exec') {
      const code = this.containers.get(name)?.execCode
      if (code !== null) answer(response, 200, { Running: false, ExitCode: code })
    } else if (name === 'json') answer(response, 200, this.#list(query))
    else if (name === 'create' && this.createError !== null) answer(response, 500, { message: this.createError })
    else if (name === 'create') this.#create(query.get('name') ?? '', body, response)
    else this.#act(name, action, query, response)
  }
}
