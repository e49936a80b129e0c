/** One request of the operator, already read. */
export interface OperatorRequest {
  readonly query: URLSearchParams
  readonly bytes: Uint8Array
  /** The body as JSON object; throws `USAGE` if it is none. */
  readonly body: () => Readonly<Record<string, unknown>>
}

/** Does what a request asks for, and gives the answer: plain data, or {@link Parts}. */
export type Operation = (request: OperatorRequest) => unknown

/** An answer that comes part by part, until it ends or the signal fires. No other answer is a function. */
export type Parts = (signal: AbortSignal) => AsyncIterable<unknown> | Iterable<unknown>

export const isInParts = (answer: unknown): answer is Parts => typeof answer === 'function'
