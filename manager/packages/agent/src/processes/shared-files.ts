import { createNotifier, joinSignals } from '@leastwise/base'
import { errorCodeOf } from '@leastwise/contract'
import { Secret } from '@leastwise/secrets/secret.ts'
import { type GrantAccess, type GrantedFileValues, openGrantedFileValues } from '../secrets/granted/granted-files.ts'
import type { NodeValues } from '../secrets/granted/node-values.ts'
import { notGrantedError } from '../secrets/granted/secret-requests.ts'
import { createSecretReporter } from '../secrets/receipts/secret-reports.ts'
import type { AddProgram } from '../secrets/receipts/shared-receipts.ts'
import type { VersionsBySecretId } from '../secrets/tasks/task-secrets.ts'
import { awaitValuesOfRunningProgram, checkValuesOfNewProgram } from './first-reads.ts'
import type { FileAnswer, FileRequest } from './messages.ts'
import { deserializeError, serializeError } from './shared-secrets.ts'

/** Answers the requests of one process of `leastwise run`. */
export interface FileServer {
  readonly take: (request: FileRequest) => void
  readonly close: () => void
}

type OpenRequest = Extract<FileRequest, { readonly type: 'files-open' }>

/** Returns the access to the values that a program may get from the memory of a shared node. */
async function admitProgram(
  grants: GrantAccess,
  values: NodeValues | undefined,
  { names, isRunning }: OpenRequest,
  signal: AbortSignal,
): Promise<GrantAccess> {
  if (values === undefined) return grants
  const own = names.map(([, name]) => name.toLowerCase())
  if (isRunning !== true) return { ...grants, find: await checkValuesOfNewProgram(values, own, signal) }
  await awaitValuesOfRunningProgram(values, own, signal)
  return grants
}

/** Serves the values of one program, from its request `files-open` until the signal aborts. */
async function serveProgram(
  grants: GrantAccess,
  { names }: OpenRequest,
  send: (answer: FileAnswer) => void,
  signal: AbortSignal,
): Promise<(request: FileRequest) => Promise<void>> {
  const files = await openGrantedFileValues(grants, new Map(names), signal)
  // A value is missing for a moment after a restore or a new join. It then comes back, or its grant has ended.
  const isComplete = (): boolean => names.every(([, name]) => grants.find(name.toLowerCase()) !== null)
  const sendVersions = (): void => {
    if (isComplete()) send({ type: 'files-versions', versions: [...files.versions()] })
  }
  sendVersions()
  files.follow(sendVersions, signal).catch((error: unknown) => {
    if (!signal.aborted) send({ type: 'files-failed', ...serializeError(error) })
  })
  return async (request) => {
    if (request.type === 'files-report') files.reporter[request.kind]('', new Map(request.versions), request.reason)
    else if (request.type === 'files-refused') files.reporter.refused('', request.id, request.version, request.reason)
    else if (request.type === 'files-read') {
      while (!isComplete() && !signal.aborted) await grants.received.wait(signal)
      using value = await files.reader.read(request.id, { signal }).catch(() => null)
      const answer = { type: 'files-value', id: request.id } as const
      if (signal.aborted) return
      if (value === null) send(answer)
      else value.expose((bytes) => send({ ...answer, value: bytes }))
    }
  }
}

/** @param send - It must copy a value before it returns. */
export function createFileServer(
  grants: GrantAccess,
  addProgram: AddProgram,
  send: (answer: FileAnswer) => void,
  values: NodeValues | undefined,
): FileServer {
  let open: { readonly stop: AbortController; readonly ready: ReturnType<typeof serveProgram> } | null = null
  return {
    take: (request) => {
      if (request.type !== 'files-open') {
        open?.ready.then(async (take) => await take(request)).catch(() => undefined)
        return
      }
      const stop = new AbortController()
      const reporter = addProgram(new Map(request.names).values(), stop.signal)
      open?.stop.abort()
      const admitted = admitProgram({ ...grants, reporter }, values, request, stop.signal)
      open = { stop, ready: admitted.then(async (own) => await serveProgram(own, request, send, stop.signal)) }
      open.ready.catch((error: unknown) => {
        if (!stop.signal.aborted) send({ type: 'files-failed', ...serializeError(error) })
      })
    },
    close: () => open?.stop.abort(),
  }
}

/** Gets the secrets of one program from the process that holds the session, and from each of its successors. */
export interface FileClient {
  /** Pass null while no process holds the session. */
  readonly connect: (send: ((request: FileRequest) => void) | null) => void
  readonly take: (answer: FileAnswer) => void
  /** Like `openGrantedFileValues`. Call it once. */
  readonly open: (names: ReadonlyMap<string, string>, signal: AbortSignal) => Promise<GrantedFileValues>
}

export function createFileClient(now: () => number): FileClient {
  const changed = createNotifier()
  const failed = new AbortController()
  /** The requests that the next holder has to get too, in their order. */
  const standing = new Map<string, FileRequest>()
  const reads = new Map<string, (value: Secret | null) => void>()
  let holder: ((request: FileRequest) => void) | null = null
  let versions: VersionsBySecretId | null = null

  const sendAndKeep = (key: string, request: FileRequest): void => {
    standing.set(key, request)
    holder?.(request)
  }
  const repeatRequests = (): void => {
    for (const request of [...standing.values()]) holder?.(request)
  }
  const read: GrantedFileValues['reader']['read'] = async (id, { signal }) => {
    using wait = joinSignals(signal, failed.signal)
    const value = await new Promise<Secret | null>((resolve) => {
      if (wait.signal.aborted) resolve(null)
      wait.signal.addEventListener('abort', () => resolve(null))
      reads.set(id, resolve)
      sendAndKeep(`read ${id}`, { type: 'files-read', id })
    })
    reads.delete(id)
    standing.delete(`read ${id}`)
    if (value === null) throw wait.signal.aborted ? wait.signal.reason : notGrantedError()
    return value
  }
  const report = (kind: 'fixed' | 'taken') => (_: string, given: VersionsBySecretId) =>
    sendAndKeep(kind, { type: 'files-report', kind, versions: [...given], reason: '' })
  const reporter: GrantedFileValues['reporter'] = {
    ...createSecretReporter(now),
    // The holder reports which versions the node has.
    held: () => undefined,
    wiped: () => undefined,
    fixed: report('fixed'),
    taken: report('taken'),
    notNotified: (_, given, reason) =>
      holder?.({ type: 'files-report', kind: 'notNotified', versions: [...given], reason }),
    refused: (_, id, version, reason) => holder?.({ type: 'files-refused', id, version, reason }),
  }
  const waitUntil = async (isSo: () => boolean, signal: AbortSignal): Promise<void> => {
    using wait = joinSignals(signal, failed.signal)
    if (!isSo()) await changed.wait(wait.signal, isSo)
    wait.signal.throwIfAborted()
  }
  const follow: GrantedFileValues['follow'] = async (onChange, signal) => {
    using _changes = changed.listen(onChange)
    await waitUntil(() => false, signal)
  }

  return {
    connect: (send) => {
      holder = send
      repeatRequests()
    },
    take: (answer) => {
      if (answer.type === 'files-value')
        reads.get(answer.id)?.(answer.value === undefined ? null : Secret.copyOf(answer.value))
      else if (answer.type === 'files-versions') {
        versions = new Map(answer.versions)
        changed.notify()
      } else if (answer.error !== undefined) {
        const error = deserializeError(answer.error)
        // A new holder may find no manager. The program then keeps the values that it has.
        if (versions !== null && errorCodeOf(error) === 'MANAGER_UNREACHABLE') repeatRequests()
        else failed.abort(error)
      }
    },
    open: async (names, signal) => {
      sendAndKeep('open', { type: 'files-open', names: [...names] })
      await waitUntil(() => versions !== null, signal)
      standing.set('open', { type: 'files-open', names: [...names], isRunning: true })
      return { versions: () => versions ?? new Map(), reader: { read }, reporter, follow }
    },
  }
}
