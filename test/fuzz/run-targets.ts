// Runs in the thread that `tools/fuzz/fuzz.mjs` starts, and reports to it.
import { parentPort, workerData } from 'node:worker_threads'
import { Dice } from '../support/dice.ts'
import { Coverage, processorSeconds, search } from './search.ts'
import type { Target, Targets } from './target.ts'

/** Sets the function that each branch of the packages calls. The bundle defines it. */
declare function onBranch(count: (branch: number) => void): void

const { names, seed, seconds, input, files, words, current, scratch } = workerData as {
  readonly names: readonly string[]
  readonly seed: number
  /** Processor time for each target, or 0 for its fixed number of inputs. */
  readonly seconds: number
  /** The only input to run. */
  readonly input: Uint8Array | null
  /** The file of each branch. */
  readonly files: readonly string[]
  readonly words: Readonly<Record<string, readonly string[]>>
  /** `head` has the number of inputs so far, and the length of the current one. */
  readonly current: { readonly head: Uint32Array; readonly bytes: Uint8Array }
  readonly scratch: string
}

const tell = (message: object): void => parentPort?.postMessage(message)

async function fuzz(name: string, target: Target): Promise<void> {
  const coverage = new Coverage(files, target.files)
  const literals = Object.entries(words).flatMap(([file, list]) => (target.files.test(file) ? list : []))
  const start = processorSeconds()
  onBranch(coverage.count)
  tell({ target: name })
  // Most inputs end with an error, and its stack would cost more than the parser.
  if (input === null) Error.stackTraceLimit = 0
  const { inputs, accepted, slowestSeconds } = await search({
    target: input === null ? target : { ...target, seeds: [input] },
    coverage,
    dice: new Dice(seed, 0),
    // The bundler reads the files in any order.
    words: [...new Set(['0', ...literals, ...(target.words ?? [])])].sort(),
    goesOn: (done) => input === null && (seconds > 0 ? processorSeconds() - start < seconds : done < target.inputs),
    onInput: (bytes) => {
      current.bytes.set(bytes)
      current.head.set([current.head[0]! + 1, bytes.length])
    },
    onFinding: (problem, bytes) => tell({ problem: problem.slice(0, 2000), input: new Uint8Array(bytes) }),
  })
  Error.stackTraceLimit = 10
  const { reached, all } = coverage.summary
  const time = `${(processorSeconds() - start).toFixed(1)} s, the slowest ${Math.round(slowestSeconds * 1000)} ms`
  const line = `${name}: ${inputs} inputs, ${accepted} accepted, ${reached} of ${all} branches, ${time}`
  tell({ target: null, line })
  if (input === null && (accepted === 0 || reached === 0))
    throw new Error(`the target ${name} tests nothing; correct its seeds or its files`)
}

/** Fuzzes the targets that the command names, or else all of them. */
export async function runTargets(targets: Targets): Promise<void> {
  const unknown = names.find((name) => !Object.hasOwn(targets, name))
  if (unknown !== undefined) throw new Error(`${unknown} is no target; use ${Object.keys(targets).join(', ')}`)
  for (const name of names.length > 0 ? names : Object.keys(targets)) await fuzz(name, await targets[name]!(scratch))
}
