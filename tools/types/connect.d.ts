// What our declarations name of Connect, for the package `leastwise`: those of Connect itself want the DOM library for the one name HeadersInit.
// Each is as wide as Connect's own type, so that a value of one can be passed as the other.
import type {
  DescMethodBiDiStreaming,
  DescMethodClientStreaming,
  DescMethodServerStreaming,
  DescMethodUnary,
  DescService,
  MessageInitShape,
  MessageShape,
} from '@bufbuild/protobuf'

export type ContextKey<T> = { id: symbol; defaultValue: T }

interface ContextValues {
  get<T>(key: ContextKey<T>): T
  set<T>(key: ContextKey<T>, value: T): this
  delete(key: ContextKey<unknown>): this
}

interface CallOptions {
  timeoutMs?: number
  headers?: Headers | [string, string][] | Record<string, string>
  signal?: AbortSignal
  onHeader?(headers: Headers): void
  onTrailer?(trailers: Headers): void
  contextValues?: ContextValues
}

type Caller<Method> =
  Method extends DescMethodUnary<infer I, infer O>
    ? (request: MessageInitShape<I>, options?: CallOptions) => Promise<MessageShape<O>>
    : Method extends DescMethodServerStreaming<infer I, infer O>
      ? (request: MessageInitShape<I>, options?: CallOptions) => AsyncIterable<MessageShape<O>>
      : Method extends DescMethodClientStreaming<infer I, infer O>
        ? (requests: AsyncIterable<MessageInitShape<I>>, options?: CallOptions) => Promise<MessageShape<O>>
        : Method extends DescMethodBiDiStreaming<infer I, infer O>
          ? (requests: AsyncIterable<MessageInitShape<I>>, options?: CallOptions) => AsyncIterable<MessageShape<O>>
          : never

export type Client<Service extends DescService> = { [Name in keyof Service['method']]: Caller<Service['method'][Name]> }

/** Made by `createConnectRouter` of Connect, whose own type says what can be registered. */
// biome-ignore lint/suspicious/noExplicitAny: functions that take Connect's router are to fit, and so are its routers
export type ConnectRouter = any

// Named by functions that are not exported.
export type Code = number
export type ConnectError = Error
export type HandlerContext = unknown
export type Interceptor = unknown
export type ServiceImpl<Service extends DescService> = { [Name in keyof Service['method']]: unknown }
export type Transport = unknown
