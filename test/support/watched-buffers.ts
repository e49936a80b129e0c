// Finds the copies of a secret that the packages leave in memory. The copies inside Node and in libraries are out of
// our reach, and do not count.
import { vi } from 'vitest'

export interface WatchedRun<Result> {
  readonly result: Result
  /** Names the file of each buffer that still contains the secret. `secret` itself and `kept` do not count. */
  readonly copiesOf: (secret: Uint8Array | string, ...kept: Uint8Array[]) => string[]
  /** The buffers that this source file has made or copied. */
  readonly buffersOf: (file: string) => Uint8Array[]
}

export const isWiped = (bytes: Uint8Array): boolean => bytes.every((byte) => byte === 0)

const viewOf = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length)

const overlaps = (one: Uint8Array, other: Uint8Array): boolean =>
  one.buffer === other.buffer &&
  one.byteOffset < other.byteOffset + other.length &&
  other.byteOffset < one.byteOffset + one.length

/** Returns the source file that has called `callee`, or null if the caller is no package of ours. */
function sourceThatCalled(callee: (...given: never[]) => unknown): string | null {
  const former = Object.getOwnPropertyDescriptor(Error, 'prepareStackTrace')
  const trace: { stack?: NodeJS.CallSite[] } = {}
  Error.prepareStackTrace = (_error, sites) => sites
  Error.captureStackTrace(trace, callee)
  // While another stack is being formatted, V8 gives a text.
  const file = (Array.isArray(trace.stack) ? trace.stack : []).map((site) => site.getFileName()).find(Boolean)
  Object.defineProperty(Error, 'prepareStackTrace', former ?? { value: undefined })
  return /\/packages\/([a-z-]+\/src\/.+)$/.exec(file ?? '')?.[1] ?? null
}

/** Runs a call, and watches each buffer that the packages make or copy meanwhile. */
export async function watchBuffers<Result>(call: () => Result | Promise<Result>): Promise<WatchedRun<Result>> {
  const Bytes = Uint8Array
  const files = new Map<Uint8Array, string>()
  const note = <Made>(file: string | null, made: Made, [source]: unknown[]): Made => {
    for (const one of file === null ? [] : [made, source].flat())
      if (one instanceof Bytes && !files.has(one)) files.set(one, file!)
    return made
  }
  const traps: ProxyHandler<new (...given: unknown[]) => object> = {
    apply: (target, owner, given): unknown =>
      note(
        sourceThatCalled(traps.apply!),
        Reflect.apply(target, owner, given),
        owner instanceof Bytes ? [owner] : given,
      ),
    construct: (target, given) => note(sourceThatCalled(traps.construct!), Reflect.construct(target, given), given),
  }
  const typedArray = Object.getPrototypeOf(Bytes) as Uint8ArrayConstructor
  const makers: [object, string][] = [
    [globalThis, 'Uint8Array'],
    [typedArray, 'from'],
    [typedArray.prototype, 'slice'],
    [TextEncoder.prototype, 'encode'],
    ...['alloc', 'allocUnsafe', 'concat', 'from'].map((name): [object, string] => [Buffer, name]),
  ]
  const originals = makers.map(([owner, name]) => Reflect.get(owner, name) as new () => object)
  for (const [at, [owner, name]] of makers.entries()) Reflect.set(owner, name, new Proxy(originals[at]!, traps))
  try {
    return {
      result: await call(),
      copiesOf: (secret, ...kept) => {
        const wanted = typeof secret === 'string' ? Buffer.from(secret) : viewOf(secret)
        if (isWiped(wanted)) throw new Error('the secret of the test is wiped itself')
        const isCopy = (bytes: Uint8Array): boolean =>
          bytes.length > 0 && ![wanted, ...kept].some((own) => overlaps(own, bytes)) && viewOf(bytes).includes(wanted)
        return [...files].flatMap(([bytes, file]) => (isCopy(bytes) ? file : []))
      },
      buffersOf: (name) => [...files].flatMap(([bytes, file]) => (file.endsWith(`/${name}`) ? [bytes] : [])),
    }
  } finally {
    for (const [at, [owner, name]] of makers.entries()) Reflect.set(owner, name, originals[at])
  }
}

/** Returns the keys that `suite.aead` gets during a call. */
export async function cipherKeysOf(
  suite: { aead: (key: Uint8Array) => unknown },
  call: () => unknown,
): Promise<Uint8Array[]> {
  using aead = vi.spyOn(suite, 'aead')
  await call()
  return aead.mock.calls.map(([key]) => key)
}
