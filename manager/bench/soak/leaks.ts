import { fork, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { summarize } from '@leastwise/bench/harness'
import { kill, runDirectory } from '@leastwise/bench/mtls/side'
import { WITHOUT_COMPILERS } from '@leastwise/bench/process-use'
import { type Area, type Row, valueRow } from '@leastwise/bench/row'
import { OPERATIONS, type Operation, type Party } from './operations.ts'

const [WARM_UP_ROUNDS, ROUNDS] = [3, 5]
const MAX_BYTES_PER_STEP = 200
const NOISE_BYTES_PER_ROUND = 16_000
const CALL_TIMEOUT_MS = 90_000
/** The compilers and a growing young generation would hide a leak. */
const V8_FLAGS = [
  ...['--expose-gc', '--single-threaded', ...WITHOUT_COMPILERS],
  ...['--min-semi-space-size=1', '--max-semi-space-size=1'],
]

async function startParty(directory: string, addon: string): Promise<AsyncDisposable & { readonly call: Party }> {
  const child = fork(join(import.meta.dirname, 'party.js'), [directory, addon], { execArgv: V8_FLAGS })
  child.on('exit', (code) => code !== null && child.emit('error', new Error('a process of the soak has failed')))
  const result = async (): Promise<never> =>
    ((await once(child, 'message', { signal: AbortSignal.timeout(CALL_TIMEOUT_MS) })) as [[never]])[0][0]
  await result()
  return {
    call: async (name, ...given): Promise<never> => {
      child.send([name, given])
      return await result()
    },
    [Symbol.asyncDispose]: async () => await kill(child),
  }
}

/** A leak shows in both figures. The median ignores a single jump, and the mean a buffer that fills and empties. */
const growthPerRound = (sizes: readonly number[]): number =>
  Math.min(
    (sizes.at(-1)! - sizes[0]!) / (sizes.length - 1),
    summarize(sizes.slice(1).map((size, at) => size - sizes[at]!)).median,
  )

async function* watch(job: string, operation: Operation, addon: string): AsyncGenerator<Row, void, void> {
  const { prepare, steps = 30, rounds = ROUNDS, recordBytes = 0 } = operation
  using run = runDirectory()
  await using server = await startParty(join(run.path, 'server'), addon)
  await using worker = await startParty(join(run.path, 'worker'), addon)
  const step = await prepare({ server: server.call, worker: worker.call })
  const uses = []
  for (let round = 1; round <= WARM_UP_ROUNDS + rounds; round += 1) {
    for (let left = steps; left > 0; left -= 1) await step()
    if (round >= WARM_UP_ROUNDS)
      uses.push({ server: await server.call('measure'), worker: await worker.call('measure') })
  }
  const bytes = MAX_BYTES_PER_STEP + Math.round(NOISE_BYTES_PER_ROUND / steps)
  const goals = { native: bytes + recordBytes / 2, heap: bytes + recordBytes, descriptors: 0 }
  for (const side of ['server', 'worker'] as const)
    for (const kind of ['native', 'heap', 'descriptors'] as const) {
      const growth = growthPerRound(uses.map((use) => use[side][kind])) / steps
      yield valueRow(job, `${side}, ${kind}`, growth, kind === 'descriptors' ? 'more' : 'B more', goals[kind])
    }
}

/** What each recurring operation leaves behind in the server and in the worker. `BENCH_ROWS` is a pattern for names. */
export const leaks: Area = async function* () {
  using run = runDirectory()
  const [source, addon] = [join(import.meta.dirname, '../../soak/malloc.c'), join(run.path, 'malloc.node')]
  if (spawnSync('cc', ['-shared', '-fPIC', source, '-o', addon]).status !== 0) {
    yield { job: 'leaks of native memory', versus: '', absent: 'it needs cc, and glibc 2.33 or newer' }
    return
  }
  const wanted = new RegExp(process.env['BENCH_ROWS'] ?? '')
  for (const [job, operation] of Object.entries(OPERATIONS)) if (wanted.test(job)) yield* watch(job, operation, addon)
}
