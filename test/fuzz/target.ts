import { readFileSync } from 'node:fs'

/** A parser with its oracles. The seeds must be the same in each run, so that a seed of the search repeats it. */
export interface Target {
  /** The source files whose branches guide the search, below `packages`. Their string literals go into inputs. */
  readonly files: RegExp
  readonly seeds: readonly (Uint8Array | string)[]
  /** The number of inputs in a run without `--seconds`. Choose it for about one second. */
  readonly inputs: number
  /** The maximum size of an input. Default: 20,000. */
  readonly maxBytes?: number
  /** More texts that go into inputs. */
  readonly words?: readonly string[]
  /** Most mutations change one element of the DER, and correct the lengths around it. */
  readonly isDer?: true
  /** Recognizes the refusals of an internal parser, to which its caller gives a code. */
  readonly isRefusal?: (error: Error) => boolean
  /** Returns whether the parser accepts the input. An error without a code of ours is a finding. */
  readonly run: (input: Buffer) => boolean | Promise<boolean>
}

/** Targets by name. `scratch` is a temporary directory. */
export type Targets = Readonly<Record<string, (scratch: string) => Target | Promise<Target>>>

/** The result of an independent reader, or `undefined` if it refuses the input. */
export function attempt<Value>(read: () => Value): Value | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}

export const isSame = (one: Uint8Array, other: Uint8Array): boolean => Buffer.compare(one, other) === 0

/** A stored sample of `test/vectors`. */
export const readVector = (path: string): Buffer => readFileSync(new URL(`../vectors/${path}`, import.meta.url))

/** Whether an error has one of our codes. Node's errors have codes too, such as `ERR_OUT_OF_RANGE` and `ENOENT`. */
export const isRefusal = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && /^(?!ERR_)[A-Z]/.test(String(error.code)) && !('errno' in error)

/** One of the formats of a target. */
export type Format = Pick<Target, 'run' | 'seeds'>

/** Joins several formats. The first byte of an input chooses the format of the rest. */
export const anyFormat = (...formats: readonly Format[]): Format => ({
  seeds: formats.flatMap(({ seeds }, at) => seeds.map((seed) => Buffer.concat([Buffer.of(at), Buffer.from(seed)]))),
  run: async (input) => await formats[(input[0] ?? 0) % formats.length]!.run(input.subarray(1)),
})

/** Anybody can correct a checksum, so three of four inputs get the right one. */
export const getsChecksum = (input: Uint8Array): boolean => input.reduce((sum, byte) => sum + byte, 0) % 4 !== 0
