// A longer search: FUZZ_SEED=7 FUZZ_MINUTES=20 npx vitest run manager/test/swarm/http2/fuzz.timed.test.ts --pool=threads
// It checks the answers, and bounds processor time and memory for each byte, on 80 inputs unless given. A failure names
// the FUZZ_SEED and FUZZ_FROM that repeat it.
import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { heldBytes } from '../../../../test/support/garbage.ts'
import { type Input, inputOf } from './fuzz/inputs.ts'
import { brokenLaw } from './fuzz/laws.ts'
import { play } from './fuzz/play.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const FIRST_INPUT = Number(process.env['FUZZ_FROM'] ?? 0)
const RUN_MS = 60_000 * Number(process.env['FUZZ_MINUTES'] ?? 0)
const MIN_INPUTS = 80

/** A connection may cost as much as this many more bytes, however little it sends. */
const FREE_BYTES = 16_384
/** For each byte of input: processor time in the steps of {@link stepMicros}, and bytes that stay in memory. */
const BOUNDS = { steps: 3, memory: 64 }
/** The compiler, the collector and other processes only add to a cost, so the lowest of some measurements counts. */
const MEASUREMENTS = 5

/** The processor time of a fixed small piece of work. The bound uses it as its unit, to hold on a slow machine too. */
function stepMicros(): number {
  const [bytes, seen, steps] = [Buffer.alloc(64, 'name'), new Map<string, number>(), 10_000]
  const before = process.cpuUsage()
  for (let step = 0; step < steps; step += 1) seen.set(bytes.subarray(step % 32).toString('latin1'), step)
  const { user, system } = process.cpuUsage(before)
  return (user + system) / steps
}

async function stepsPerByte(input: Input): Promise<number> {
  const played = await play(input)
  await played.close()
  return played.cpuMicros / Math.min(stepMicros(), stepMicros()) / (played.bytesRead + FREE_BYTES)
}

/** What closing the connection frees. */
async function memoryPerByte(input: Input): Promise<number> {
  const { written, close, bytesRead } = await play(input)
  written.length = 0
  const whileOpen = heldBytes()
  await close()
  return (whileOpen - heldBytes()) / (bytesRead + FREE_BYTES)
}

/** The highest cost so far, and the number of its input. */
class Worst {
  cost = 0
  input = 0

  async consider(input: number, first: number, measure: () => Promise<number>): Promise<void> {
    let cost = first
    for (let count = 1; count < MEASUREMENTS && cost > this.cost; count += 1) cost = Math.min(cost, await measure())
    if (cost > this.cost) Object.assign(this, { cost, input })
  }
}

it('fuzzed frames and header blocks break no invariant of the HTTP/2 server, and the cost per byte stays bounded', {
  timeout: RUN_MS + 300_000,
}, async () => {
  const [steps, memory] = [new Worst(), new Worst()]
  const totals = { inputs: 0, bytes: 0, calls: 0, stayedOpen: 0 }
  const step = Math.min(...Array.from({ length: 10 }, stepMicros))
  for (const end = performance.now() + RUN_MS; totals.inputs < MIN_INPUTS || performance.now() < end;) {
    const number = FIRST_INPUT + totals.inputs
    const repeat = `FUZZ_SEED=${SEED} FUZZ_FROM=${number}`
    const input = inputOf(SEED, number)
    const played = await play(input)
    expect(brokenLaw(input, played), repeat).toBeNull()
    expect(await played.close(), `calls that outlive their connection, ${repeat}`).toBe(0)
    await steps.consider(
      number,
      played.cpuMicros / step / (played.bytesRead + FREE_BYTES),
      async () => await stepsPerByte(input),
    )
    expect(steps.cost, `processor time for each byte, ${repeat}`).toBeLessThan(BOUNDS.steps)
    // A measurement of memory takes four collections, which is longer than all the rest.
    if (played.isOpen && number % 8 === 0)
      await memory.consider(number, await memoryPerByte(input), async () => await memoryPerByte(input))
    expect(memory.cost, `memory for each byte, ${repeat}`).toBeLessThan(BOUNDS.memory)
    totals.inputs += 1
    totals.bytes += played.bytesRead
    totals.calls += played.calls
    totals.stayedOpen += Number(played.isOpen)
    await setImmediate()
  }
  // A generator whose inputs all fail at once would test nothing.
  expect(totals.calls).toBeGreaterThan(totals.inputs)
  expect(totals.stayedOpen).toBeGreaterThan(totals.inputs / 5)
  if (RUN_MS > 0)
    process.stdout.write(`${JSON.stringify({ seed: SEED, ...totals, stepMicros: step, steps, memory })}\n`)
})
