import type { IncomingMessage } from 'node:http'
import { type Clock, createDeadline, USER_AGENT_HEADER } from '@leastwise/base'
import { ClusterError, errorCodeOf } from '@leastwise/contract'
import { requestOnOwnRoute } from '@leastwise/mtls/http/replaced-agents.ts'

/** One request of the Docker Engine API. */
export interface EngineRequest {
  readonly method: 'DELETE' | 'GET' | 'HEAD' | 'POST'
  readonly path: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: object
  readonly signal: AbortSignal
}

export interface EngineAnswer {
  readonly status: number
  /** The parsed JSON; null if the answer has none. */
  readonly body: unknown
}

/** A client of one engine. Both methods throw `CONTAINER_ENGINE_UNREACHABLE`, or the reason of the signal. */
export interface EngineApi {
  /** Resolves with the whole answer, whatever its status. */
  readonly call: (request: EngineRequest, timeoutMs?: number) => Promise<EngineAnswer>
  /**
   * Sends a request, and resolves when the response headers have arrived. The request's abort signal also ends the
   * response body.
   */
  readonly stream: (request: EngineRequest, timeoutMs?: number) => Promise<IncomingMessage>
}

export const HTTP_FORBIDDEN = 403
export const HTTP_NOT_FOUND = 404
export const HTTP_CONFLICT = 409

/** The minor number of the newest API version that this client is written for. */
const NEWEST_MINOR_VERSION = 52
const ANSWER_TIMEOUT_MS = 30_000
/**
 * The timeout for starting a container. The timeout is long, because an engine without an overlay file system copies
 * the whole image for each container.
 */
export const START_TIMEOUT_MS = 300_000
const MAX_LINE_CHARS = 65_536
const MAX_ANSWER_BYTES = 32 * 1024 * 1024
const MAX_ENGINE_MESSAGE_CHARS = 300

export const isSuccessStatus = (status: number | undefined): boolean =>
  status !== undefined && status >= 200 && status < 300

/** Returns a nested field of parsed JSON, or undefined. */
export const getNestedField = (value: unknown, ...names: readonly string[]): unknown =>
  names.reduce((inner, name) => (Object(inner) as Readonly<Record<string, unknown>>)[name], value)

export function parseJsonOrNull(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

/** Returns the description of a file in a container, from the headers of its archive; null if there is none. */
export const readPathStat = ({ headers }: IncomingMessage): unknown =>
  parseJsonOrNull(Buffer.from(String(headers['x-docker-container-path-stat']), 'base64').toString())

/** Shortens an error message of the engine to one line. The message may contain text from an image registry. */
export const shortenEngineMessage = (message: string): string =>
  message.replace(/\p{C}+/gu, ' ').slice(0, MAX_ENGINE_MESSAGE_CHARS)

export function engineErrorMessageOf({ status, body }: EngineAnswer): string {
  const message = getNestedField(body, 'message')
  return typeof message === 'string' ? shortenEngineMessage(message) : `status ${status}`
}

export const engineRefusedError = (action: string, answer: EngineAnswer): ClusterError =>
  new ClusterError(
    'CONTAINER_REFUSED',
    `the container engine cannot ${action} (${engineErrorMessageOf(answer)}); check the image, the command and the worker's options`,
  )

export const engineUnreachableError = (why: string): ClusterError =>
  new ClusterError(
    'CONTAINER_ENGINE_UNREACHABLE',
    `the container engine does not answer (${why}); start it, and check that the worker may use its socket`,
  )

/** @throws ClusterError `CONTAINER_ENGINE_UNREACHABLE` if the answer breaks off. */
export async function readEngineAnswer(response: IncomingMessage): Promise<EngineAnswer> {
  const chunks: Buffer[] = []
  let size = 0
  try {
    for await (const chunk of response as AsyncIterable<Buffer>) {
      size += chunk.length
      if (size > MAX_ANSWER_BYTES) throw new RangeError('the answer is too large')
      chunks.push(chunk)
    }
  } catch {
    throw engineUnreachableError('its answer broke off')
  }
  return { status: response.statusCode ?? 0, body: parseJsonOrNull(Buffer.concat(chunks).toString()) }
}

/** Yields the lines of an answer. The start of an overlong line is dropped. */
export async function* readLines(response: IncomingMessage): AsyncGenerator<string> {
  let rest = ''
  for await (const text of response.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = (rest + text).split('\n')
    rest = (lines.pop() ?? '').slice(-MAX_LINE_CHARS)
    yield* lines
  }
  yield rest
}

/** Returns the minor number of an API version such as `1.41`, or null. */
function minorVersionOf(version: unknown): number | null {
  const digits = typeof version === 'string' ? /^1\.(\d{1,4})$/.exec(version)?.[1] : undefined
  return digits === undefined ? null : Number(digits)
}

/**
 * Creates a client of the Docker Engine API. The API version is negotiated before each request, because the engine may
 * be replaced by another release at any time.
 */
export function createEngineApi(socketPath: string, clock: Clock): EngineApi {
  const exchange = async <Result>(
    { method, path, query, headers, body, signal }: EngineRequest,
    timeoutMs: number,
    read: (response: IncomingMessage) => Promise<Result> | Result,
  ): Promise<Result> => {
    signal.throwIfAborted()
    using deadline = createDeadline(signal, timeoutMs, clock)
    const sent = requestOnOwnRoute({
      socketPath,
      method,
      path: query === undefined ? path : `${path}?${String(new URLSearchParams(query))}`,
      headers: { ...USER_AGENT_HEADER, 'content-type': 'application/json', ...headers },
      signal,
    })
    deadline.signal.addEventListener('abort', () => sent.destroy())
    try {
      return await read(
        await new Promise<IncomingMessage>((resolve, reject) => {
          sent.on('error', reject).on('response', (response) => {
            // The empty listener prevents an unhandled `error` event. Code that reads the response later still gets the
            // error.
            resolve(response.on('error', () => undefined))
          })
          sent.end(body === undefined ? undefined : JSON.stringify(body))
        }),
      )
    } catch (error) {
      signal.throwIfAborted()
      if (deadline.signal.aborted) throw engineUnreachableError('timeout')
      throw error instanceof ClusterError ? error : engineUnreachableError(errorCodeOf(error) ?? 'no answer')
    }
  }
  /** The oldest minor version that an engine accepts, by the engine's newest one. */
  const oldestByNewest = new Map<number, number>()
  const negotiate = async (signal: AbortSignal, timeoutMs: number): Promise<string> => {
    const newest = await exchange({ method: 'GET', path: '/_ping', signal }, timeoutMs, (response) =>
      minorVersionOf(response.resume().headers['api-version']),
    )
    // A proxy in front of the socket may hide the version. A path without a version means the engine's newest one.
    if (newest === null) return ''
    if (newest > NEWEST_MINOR_VERSION && !oldestByNewest.has(newest)) {
      const { body } = await exchange({ method: 'GET', path: '/version', signal }, timeoutMs, readEngineAnswer)
      oldestByNewest.set(newest, minorVersionOf(getNestedField(body, 'MinAPIVersion')) ?? newest)
    }
    return `/v1.${Math.max(Math.min(newest, NEWEST_MINOR_VERSION), oldestByNewest.get(newest) ?? 0)}`
  }
  const withVersion = async (asked: EngineRequest, timeoutMs: number): Promise<EngineRequest> => ({
    ...asked,
    path: (await negotiate(asked.signal, Math.min(timeoutMs, ANSWER_TIMEOUT_MS))) + asked.path,
  })
  return {
    call: async (asked, timeoutMs = ANSWER_TIMEOUT_MS) =>
      await exchange(await withVersion(asked, timeoutMs), timeoutMs, readEngineAnswer),
    stream: async (asked, timeoutMs = ANSWER_TIMEOUT_MS) =>
      await exchange(await withVersion(asked, timeoutMs), timeoutMs, (response) => response),
  }
}
