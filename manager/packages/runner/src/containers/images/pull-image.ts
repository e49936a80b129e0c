import { type RegistryLogin } from '@leastwise/agent'
import { type Clock, createDeadline } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import type { ImageReference } from '@leastwise/trust'
import {
  type EngineApi,
  engineErrorMessageOf,
  engineUnreachableError,
  getNestedField,
  isSuccessStatus,
  parseJsonOrNull,
  readEngineAnswer,
  readLines,
  shortenEngineMessage,
} from '../engine/engine-api.ts'
import { type HealthCheck, readHealthCheck } from '../running/health-check.ts'
import { readImageVolumes } from '../volumes/image-volumes.ts'
import { formatPlatform } from './image-platform.ts'
import { registryHostOf } from './registry-logins.ts'

/** An image that the engine has. */
export interface PulledImage {
  /** The image's digest, or its id in the engine. This is never a tag. */
  readonly reference: string
  /** The name by which the engine finds the image. It differs from `reference` if the image has lost its tag. */
  readonly nameInEngine: string
  readonly entryPoint: readonly string[]
  /** The image's default command (`CMD`). */
  readonly command: readonly string[]
  readonly workingDirectory: string
  /** The image's variables, each as `NAME=VALUE`. */
  readonly env: readonly string[]
  readonly stopSignal: string
  /** The operating system and the architecture, such as `linux/amd64`; null if the image names none. */
  readonly platform: string | null
  readonly healthCheck: HealthCheck | null
  /** The paths of the image's `VOLUME`s. */
  readonly volumes: readonly string[]
}

export interface PullOptions {
  readonly api: EngineApi
  readonly login: () => Promise<RegistryLogin | undefined>
  /** Called when an image tag cannot be pulled, so that the engine's local image with that tag is used instead. It may throw. */
  readonly onStale: (error: ClusterError) => void
  readonly clock: Clock
  readonly signal: AbortSignal
}

// Limit: pull of an image without progress. Allowed: 2 minutes. Beyond it: `IMAGE_UNAVAILABLE`.
const PULL_STALL_TIMEOUT_MS = 120_000

const imageUnavailableError = (why: string): ClusterError =>
  new ClusterError(
    'IMAGE_UNAVAILABLE',
    `the image cannot be pulled (${why}); check its name, its registry and the login`,
  )

const stringOrNull = (value: unknown): string | null => (typeof value === 'string' && value !== '' ? value : null)

const stringsIn = (value: unknown): readonly string[] => (Array.isArray(value) ? value.map(String) : [])

/**
 * Gives a canonical image name the default port back, if the task has written one. For the engine, `HOST:443` is another
 * registry than `HOST`, with certificates and settings of its own.
 */
export function withDefaultPortOf(written: string, name: string): string {
  const [host = '', ...path] = name.split('/')
  const withPort = [`${host}:443`, `${host}:80`].find((each) => written.startsWith(`${each}/`))
  return withPort === undefined || host === 'docker.io' || registryHostOf(withPort) !== host
    ? name
    : [withPort, ...path].join('/')
}

async function inspectImage(reference: string, { api, signal }: PullOptions) {
  const { status, body } = await api.call({ method: 'GET', path: `/images/${reference}/json`, signal })
  const id = stringOrNull(getNestedField(body, 'Id'))
  if (!isSuccessStatus(status) || id === null) return null
  const image: PulledImage = {
    reference,
    nameInEngine: reference,
    entryPoint: stringsIn(getNestedField(body, 'Config', 'Entrypoint')),
    command: stringsIn(getNestedField(body, 'Config', 'Cmd')),
    workingDirectory: stringOrNull(getNestedField(body, 'Config', 'WorkingDir')) ?? '/',
    env: stringsIn(getNestedField(body, 'Config', 'Env')),
    stopSignal: stringOrNull(getNestedField(body, 'Config', 'StopSignal')) ?? 'SIGTERM',
    platform: formatPlatform(getNestedField(body, 'Os'), getNestedField(body, 'Architecture')),
    healthCheck: readHealthCheck(getNestedField(body, 'Config')),
    volumes: readImageVolumes(getNestedField(body, 'Config', 'Volumes')),
  }
  return { id, image, manifestDigest: getNestedField(body, 'Descriptor', 'digest') }
}

/**
 * Encodes a registry login as base64url with padding. The engine's Go decoder needs the padding, which Node's
 * `base64url` omits.
 */
const encodeLogin = ({ identityToken, registryToken, ...user }: RegistryLogin, name: string): string =>
  Buffer.from(
    JSON.stringify({
      ...user,
      identitytoken: identityToken,
      registrytoken: registryToken,
      serveraddress: registryHostOf(name),
    }),
  )
    .toString('base64')
    .replaceAll('+', '-')
    .replaceAll('/', '_')

/**
 * Returns a function that says whether a message of a pull differs from the last one about its layer. With the
 * containerd image store, the engine repeats its messages while a download stalls.
 */
function createProgressCheck(): (message: unknown) => boolean {
  const lastByLayer = new Map<unknown, string>()
  return (message) => {
    const layer = getNestedField(message, 'id')
    const state = JSON.stringify([getNestedField(message, 'status'), getNestedField(message, 'progressDetail')])
    if (lastByLayer.get(layer) === state) return false
    lastByLayer.set(layer, state)
    return true
  }
}

/** Pulls a tag or a digest. Returns the digest that the engine reports, if it reports one. */
async function pullTagOrDigest(name: string, version: string, options: PullOptions): Promise<string | null> {
  const { api, clock, signal } = options
  const login = await options.login()
  const stalled = new AbortController()
  const watch = (): Disposable => {
    const deadline = createDeadline(signal, PULL_STALL_TIMEOUT_MS, clock)
    deadline.signal.addEventListener('abort', () => {
      stalled.abort()
    })
    return deadline
  }
  signal.throwIfAborted()
  let watching = watch()
  try {
    const response = await api.stream(
      {
        method: 'POST',
        path: '/images/create',
        query: { fromImage: name, tag: version },
        headers: login === undefined ? {} : { 'x-registry-auth': encodeLogin(login, name) },
        signal: stalled.signal,
      },
      2 * PULL_STALL_TIMEOUT_MS,
    )
    if (!isSuccessStatus(response.statusCode))
      throw imageUnavailableError(engineErrorMessageOf(await readEngineAnswer(response)))
    let digest: string | null = null
    const isProgress = createProgressCheck()
    for await (const line of readLines(response)) {
      const progress = parseJsonOrNull(line)
      if (isProgress(progress)) {
        watching[Symbol.dispose]()
        watching = watch()
      }
      // The engine reports a failure in the body, after the status 200.
      const failure = stringOrNull(
        getNestedField(progress, 'errorDetail', 'message') ?? getNestedField(progress, 'error'),
      )
      if (failure !== null) throw imageUnavailableError(shortenEngineMessage(failure))
      digest ??=
        /^Digest: (sha256:[\da-f]{64})$/.exec(stringOrNull(getNestedField(progress, 'status')) ?? '')?.[1] ?? null
    }
    return digest
  } catch (error) {
    signal.throwIfAborted()
    if (stalled.signal.aborted) throw imageUnavailableError('no progress for two minutes')
    throw error instanceof ClusterError ? error : engineUnreachableError('the pull broke off')
  } finally {
    watching[Symbol.dispose]()
    stalled.abort()
  }
}

/**
 * Makes sure that the engine has an image. An image with a digest is pulled only if the engine does not have it. An
 * image with only a tag is pulled each time.
 *
 * @throws ClusterError `IMAGE_UNAVAILABLE` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export async function pullImage({ name, tag, sha256 }: ImageReference, options: PullOptions): Promise<PulledImage> {
  const findPulled = async (digest: string): Promise<PulledImage> => {
    const found = await inspectImage(`${name}@${digest}`, options)
    if (found === null) throw imageUnavailableError('the engine lacks its digest after the pull')
    return found.image
  }
  if (sha256 !== null) {
    const present = await inspectImage(`${name}@sha256:${sha256}`, options)
    if (present !== null) return present.image
    // An image that is not from a registry has no digest. A service names it by its id, after the tag.
    const local = await inspectImage(`sha256:${sha256}`, options)
    if (local !== null && tag !== null) return local.image
    // The containerd image store forgets the name of an image whose tag has moved, and knows it by its digest alone.
    if (local?.manifestDigest === `sha256:${sha256}`) return { ...local.image, reference: `${name}@sha256:${sha256}` }
    await pullTagOrDigest(name, `sha256:${sha256}`, options)
    return await findPulled(`sha256:${sha256}`)
  }
  const version = tag ?? 'latest'
  const pulled = await pullTagOrDigest(name, version, options).catch((error: unknown) => {
    if (error instanceof ClusterError && error.code === 'IMAGE_UNAVAILABLE') return error
    throw error
  })
  if (typeof pulled === 'string') return await findPulled(pulled)
  const local = await inspectImage(`${name}:${version}`, options)
  if (local === null) throw pulled ?? imageUnavailableError('the engine lacks its tag after the pull')
  if (pulled !== null) options.onStale(pulled)
  return { ...local.image, reference: local.id, nameInEngine: local.id }
}
