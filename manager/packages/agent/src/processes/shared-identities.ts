import { createNotifier } from '@leastwise/base'
import type { IdentityFeed } from '../identities/identity-feed.ts'
import type { Credential, IdentitySource, IdentityView } from '../identities/identity-source.ts'
import type { FollowerMessage, IdentityAnswer, IdentityRequest } from './messages.ts'
import { deserializeError, serializeError } from './shared-secrets.ts'

export const isIdentityRequest = (message: FollowerMessage): message is IdentityRequest =>
  message.type.startsWith('identity-')

/** Answers the requests of one process for identities. All processes get the same certificates and JWTs. */
export function createIdentityServer({ share }: IdentityFeed, send: (answer: IdentityAnswer) => void) {
  const open = new Map<number, AbortController>()
  const serve = async (request: IdentityRequest): Promise<void> => {
    const [stop, answer] = [new AbortController(), { type: 'identity-answer', id: request.id } as const]
    open.set(request.id, stop)
    try {
      const { obtain, views } = await share()
      if (request.type === 'identity-obtain') send({ ...answer, value: await obtain(request.name, stop.signal) })
      else for await (const value of views(stop.signal)) send({ ...answer, value })
    } catch (error) {
      send({ ...answer, ...serializeError(error) })
    } finally {
      open.delete(request.id)
    }
  }
  return {
    take: (request: IdentityRequest): void => {
      if (request.type === 'identity-cancel') open.get(request.id)?.abort()
      else void serve(request)
    },
    close: (): void => {
      for (const stop of open.values()) stop.abort()
    },
  }
}

/** Asks one process that holds the session for identities. */
export function createIdentityClient(send: (request: IdentityRequest) => void) {
  const answered = createNotifier()
  /** The newest unread answer to each open request. */
  const unread = new Map<number, IdentityAnswer | null>()
  let lastId = 0
  let isClosed = false

  const begin = (request: IdentityRequest): Disposable => {
    unread.set(request.id, null)
    send(request)
    return {
      [Symbol.dispose]: () => {
        unread.delete(request.id)
        send({ type: 'identity-cancel', id: request.id })
      },
    }
  }
  const next = async (id: number, signal: AbortSignal): Promise<Credential | IdentityView> => {
    for (;;) {
      signal.throwIfAborted()
      if (isClosed) throw new DOMException('the process that held the session has ended', 'AbortError')
      const { value, error } = unread.get(id) ?? {}
      unread.set(id, null)
      if (error !== undefined) throw deserializeError(error)
      if (value !== undefined) return value
      await answered.wait(signal)
    }
  }
  const source: IdentitySource = {
    async *views(signal) {
      const id = ++lastId
      using _request = begin({ type: 'identity-views', id })
      for (;;) yield (await next(id, signal)) as IdentityView
    },
    obtain: async (name, signal) => {
      const id = ++lastId
      using _request = begin({ type: 'identity-obtain', id, name })
      return (await next(id, signal)) as Credential
    },
  }
  return {
    source,
    take: (answer: IdentityAnswer): void => {
      if (unread.has(answer.id)) unread.set(answer.id, answer)
      answered.notify()
    },
    close: (): void => {
      isClosed = true
      answered.notify()
    },
  }
}
