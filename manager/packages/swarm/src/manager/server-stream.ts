import type { HandlerContext } from '@connectrpc/connect'
import { isPromise } from '@leastwise/base'
import { resetCallContextKey, serverStopsIteratorContextKey } from '../access.ts'
import { SwarmError } from '../errors.ts'
import type { Waiting } from './port.ts'

/** The content of a stream. Each value from the host application is encoded as one or more messages. */
export interface StreamContent<Value, Message> {
  readonly values: AsyncIterable<Value>
  /**
   * Encodes a value. The stream keeps this function until the stream ends, so the function should not refer to the
   * request.
   */
  readonly encode: (value: Value) => Iterable<Message>
}

/**
 * A function that starts a stream. The function is called when the first message is requested. After that, the stream
 * holds no reference to the function.
 */
type BeginStream<Value, Message> = (
  stream: Pick<ServerStream<unknown, unknown>, 'replace' | 'signal'>,
) => StreamContent<Value, Message> | Promise<StreamContent<Value, Message>>

const CALL_ENDED_ERROR = new DOMException('the call is over', 'AbortError')
const ITERATION_DONE: IteratorReturnResult<undefined> = { done: true, value: undefined }

/** Stops the application's iterator without waiting, because a blocked iterator would also block the caller. */
const stopIterator = (values: AsyncIterator<unknown>): void => {
  const ending = async (): Promise<void> => {
    await values.return?.()
  }
  ending().catch(() => undefined)
}

/**
 * The answer of a streaming call. It ends when the call ends, when the application's values end, or by
 * {@link ServerStream.end}.
 *
 * A manager has several of these streams for each node, and they are idle most of the time. To save memory, each stream
 * is one object with one pending promise. A stream keeps no signal, listener, generator or part of the request.
 */
export class ServerStream<Value, Message> implements AsyncIterableIterator<Message, void, void>, Waiting {
  #context: HandlerContext | null
  #begin: BeginStream<Value, Message> | null
  #values: AsyncIterator<Value> | null = null
  #encode: StreamContent<Value, Message>['encode'] | null = null
  /** The unsent messages that were encoded from the application's latest value. */
  #messages: Iterator<Message> | null = null
  #resolve: ((result: IteratorResult<Message, void>) => void) | null = null
  #reject: ((reason: unknown) => void) | null = null
  #cut: (() => void) | null = null
  #controller: AbortController | null = null
  #kind: OneStreamPerNode | null = null
  #nodeId = ''
  #isOver = false
  #failure: { readonly reason: unknown } | null = null

  constructor(context: HandlerContext, begin: BeginStream<Value, Message>) {
    this.#context = context
    this.#begin = begin
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /**
   * Aborts when the stream ends. The signal is created on first use, because a signal needs more memory than the rest
   * of the stream.
   */
  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController()
      if (this.#isOver) this.#controller.abort(this.#failure?.reason ?? CALL_ENDED_ERROR)
    }
    return this.#controller.signal
  }

  /** Registers this stream as the node's only stream of this kind. An older stream of the same kind ends. */
  replace(kind: OneStreamPerNode, nodeId: string): void {
    this.#kind = kind
    this.#nodeId = nodeId
    kind.take(nodeId, this)
  }

  next(): Promise<IteratorResult<Message, void>> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      if (this.#isOver) this.#settle()
      else this.#advance()
    })
  }

  /** Ends the stream at once, even while it waits for a message. */
  async return(): Promise<IteratorReturnResult<undefined>> {
    this.#close(CALL_ENDED_ERROR)
    this.#failure = null
    this.#settle()
    return await Promise.resolve(ITERATION_DONE)
  }

  /** Ends the stream with an error, even if the caller does not read it. */
  end(reason: unknown): void {
    const cut = this.#cut
    this.#fail(reason)
    cut?.()
  }

  readonly #onValue = (result: IteratorResult<Value, unknown>): void => {
    if (this.#isOver) return
    if (result.done === true) {
      this.#values = null
      this.#close(CALL_ENDED_ERROR)
      this.#settle()
      return
    }
    try {
      this.#messages = this.#encode?.(result.value)[Symbol.iterator]() ?? null
    } catch (error) {
      this.#fail(error)
    }
    this.#advance()
  }

  readonly #fail = (reason: unknown): void => {
    if (this.#isOver) return
    this.#failure = { reason }
    this.#close(reason)
    this.#settle()
  }

  /** Delivers the next unsent message, or requests the next value from the application. */
  #advance(): void {
    if (this.#isOver) return
    try {
      const next = this.#messages?.next()
      if (next !== undefined && next.done !== true) {
        this.#settle(next)
        return
      }
      this.#messages = null
      if (this.#values === null) this.#open()
      else this.#values.next().then(this.#onValue, this.#fail)
    } catch (error) {
      this.#fail(error)
    }
  }

  #open(): void {
    const [context, begin] = [this.#context, this.#begin]
    this.#context = null
    this.#begin = null
    if (context === null || begin === null) return
    this.#cut = context.values.get(resetCallContextKey)
    if (!context.values.get(serverStopsIteratorContextKey)) this.#endWith(context.signal)
    if (this.#isOver) return
    const content = begin(this)
    if (isPromise(content))
      content.then((later) => {
        this.#read(later)
      }, this.#fail)
    else this.#read(content)
  }

  #read({ values, encode }: StreamContent<Value, Message>): void {
    if (this.#isOver) return
    this.#encode = encode
    this.#values = values[Symbol.asyncIterator]()
    this.#advance()
  }

  #endWith(signal: AbortSignal): void {
    const end = (): void => {
      this.end(signal.reason)
    }
    if (signal.aborted) end()
    else signal.addEventListener('abort', end, { once: true })
  }

  /** Settles the pending `next` call. */
  #settle(message?: IteratorYieldResult<Message>): void {
    const [resolve, reject, failure] = [this.#resolve, this.#reject, this.#failure]
    this.#resolve = null
    this.#reject = null
    if (resolve === null) return
    this.#failure = null
    if (failure === null) resolve(message ?? ITERATION_DONE)
    else reject?.(failure.reason)
  }

  /** Marks the stream as ended, aborts its signal, stops the application's iterator, and releases all references. */
  #close(reason: unknown): void {
    if (this.#isOver) return
    this.#isOver = true
    const values = this.#values
    this.#context = null
    this.#begin = null
    this.#values = null
    this.#encode = null
    this.#messages = null
    this.#cut = null
    this.#controller?.abort(reason)
    if (values !== null) stopIterator(values)
    this.#kind?.leave(this.#nodeId, this)
  }
}

/** A stream that can be ended early. */
interface EndableStream {
  readonly end: (reason: unknown) => void
}

/**
 * Allows each node one stream of a kind. A newer stream ends the older one, so that a node cannot make the manager send
 * the same data many times at once.
 */
export class OneStreamPerNode {
  readonly #streams = new Map<string, EndableStream>()
  readonly #what: string
  readonly #onGone: (nodeId: string) => void

  /** @param onGone - Called for a node whose stream has ended, unless a newer stream has replaced it. */
  constructor(what: string, onGone: (nodeId: string) => void = () => undefined) {
    this.#what = what
    this.#onGone = onGone
  }

  take(nodeId: string, stream: EndableStream): void {
    const before = this.#streams.get(nodeId)
    this.#streams.set(nodeId, stream)
    before?.end(
      new SwarmError('SESSION_REPLACED', `this node has opened another stream of ${this.#what}, listen there`),
    )
  }

  leave(nodeId: string, stream: EndableStream): void {
    if (this.#streams.get(nodeId) !== stream) return
    this.#streams.delete(nodeId)
    this.#onGone(nodeId)
  }

  end(nodeId: string, reason: unknown): void {
    this.#streams.get(nodeId)?.end(reason)
  }
}
