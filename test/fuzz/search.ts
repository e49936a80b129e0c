import { setImmediate as nextTurn } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'
import type { Dice } from '../support/dice.ts'
import { type Material, mutateBytes, mutateDer } from './mutate.ts'
import { isRefusal, type Target } from './target.ts'

/** The bounds for one input. Processor time also covers regular expressions, which have no branches to count. */
const MAX_BRANCHES = 20_000_000
const MAX_SECONDS = 3
const MAX_BUFFER_BYTES = 64 * 2 ** 20
/** An input with more branches is not mutated further, because the search would spend its time on such inputs. */
const MAX_KEPT_BRANCHES = 100_000

export function processorSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

/** The branches that the inputs of one target have reached. */
export class Coverage {
  /** The branches that the current input has taken, in all files. */
  taken = 0
  readonly #isOwn: Uint8Array
  readonly #counts: Uint32Array
  /** For each branch, a bit for each power of two of its counts. */
  readonly #seen: Uint8Array
  readonly #touched: number[] = []

  constructor(files: readonly string[], own: RegExp) {
    this.#isOwn = Uint8Array.from(files, (file) => Number(own.test(file)))
    this.#counts = new Uint32Array(files.length)
    this.#seen = new Uint8Array(files.length)
  }

  readonly count = (branch: number): void => {
    this.taken += 1
    if (this.#isOwn[branch] === 1 && this.#counts[branch]!++ === 0) this.#touched.push(branch)
  }

  /** Ends an input. Returns whether it has reached a new branch, or a branch a new number of times. */
  finish(): boolean {
    let isNew = false
    for (const branch of this.#touched.splice(0)) {
      const bit = 1 << Math.min(7, Math.log2(this.#counts[branch]!))
      isNew ||= (this.#seen[branch]! & bit) === 0
      this.#seen[branch]! |= bit
      this.#counts[branch] = 0
    }
    this.taken = 0
    return isNew
  }

  get summary(): { readonly reached: number; readonly all: number } {
    return { reached: this.#seen.filter(Boolean).length, all: this.#isOwn.filter(Boolean).length }
  }
}

interface Outcome {
  readonly isAccepted: boolean
  readonly problem: string | null
  readonly isInteresting: boolean
  readonly seconds: number
}

async function runOnce(target: Target, input: Buffer, coverage: Coverage): Promise<Outcome> {
  const [start, buffers] = [processorSeconds(), getHeapStatistics().external_memory]
  let isAccepted = false
  let problem: string | null = null
  try {
    // A parser may wipe or keep its input, so it gets a copy.
    isAccepted = await target.run(Buffer.from(input))
  } catch (error) {
    if (!(error instanceof Error)) problem = `it throws a ${typeof error}`
    else if (!isRefusal(error) && target.isRefusal?.(error) !== true) problem = error.stack ?? error.message
  }
  const { taken } = coverage
  if (taken > MAX_BRANCHES) problem ??= `it takes ${taken} branches`
  if (getHeapStatistics().external_memory - buffers > MAX_BUFFER_BYTES) problem ??= 'it allocates too much memory'
  const isInteresting = coverage.finish() && problem === null && taken < MAX_KEPT_BRANCHES
  return { isAccepted, problem, isInteresting, seconds: processorSeconds() - start }
}

export interface Search {
  readonly target: Target
  readonly coverage: Coverage
  readonly dice: Dice
  readonly words: readonly string[]
  readonly goesOn: (inputs: number) => boolean
  readonly onInput: (input: Buffer) => void
  readonly onFinding: (problem: string, input: Buffer) => void
}

export interface Totals {
  inputs: number
  accepted: number
  slowestSeconds: number
}

/** Runs the seeds, and then mutations of the inputs that have reached something new. Time chooses no input. */
export async function search({ target, coverage, dice, words, goesOn, onInput, onFinding }: Search): Promise<Totals> {
  const seeds = target.seeds.map((seed) => Buffer.from(seed))
  const corpus: Buffer[] = [...seeds]
  const { maxBytes = 20_000 } = target
  const material: Material = { dice, corpus, maxBytes, words: words.map((word) => Buffer.from(word)) }
  const mutation = (): Buffer => {
    const [one, other] = [dice.pick(corpus), dice.pick(dice.oneIn(3) ? seeds : corpus)]
    const input = one.length < other.length && dice.oneIn(2) ? one : other
    return target.isDer === true && !dice.oneIn(5) ? mutateDer(input, material) : mutateBytes(input, material)
  }
  const totals = { inputs: 0, accepted: 0, slowestSeconds: 0 }
  const known = new Set<string>()
  for (; totals.inputs < seeds.length || goesOn(totals.inputs); totals.inputs += 1) {
    const input = seeds[totals.inputs] ?? mutation()
    // Most targets wait only for promises, so their callbacks for the event loop would fill the memory.
    if (totals.inputs % 1000 === 999) await nextTurn().then(() => coverage.finish())
    onInput(input)
    const outcome = await runOnce(target, input, coverage)
    if (outcome.isInteresting && totals.inputs >= seeds.length) corpus.push(input)
    totals.accepted += Number(outcome.isAccepted)
    let { problem, seconds } = outcome
    // The compiler and the collector only add to the time, so the lower of two measurements counts.
    if (seconds > MAX_SECONDS) seconds = Math.min(seconds, (await runOnce(target, input, coverage)).seconds)
    if (seconds > MAX_SECONDS) problem ??= `it takes ${Math.round(seconds)} seconds`
    totals.slowestSeconds = Math.max(totals.slowestSeconds, seconds)
    const kind = problem?.split('\n', 1)[0]?.replaceAll(/\d+/g, '').slice(0, 80)
    if (problem === null || kind === undefined || known.has(kind)) continue
    known.add(kind)
    onFinding(problem, input)
  }
  return totals
}
