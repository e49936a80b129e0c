import { rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Manager, openManager } from '@leastwise/cluster'
import { diskDirectory } from '../disk-directory.ts'
import { type Contestant, type Effort, race } from '../harness.ts'
import { type Area, type Row, ratioRow } from '../row.ts'

const VERSUS = 'release 0.4, without an audit trail'
const CALLERS = 32
const FULL_TRAIL = 100_000

type Write = (manager: Manager, caller: number) => Promise<unknown>

const update: Write = async ({ secrets }, caller) => await secrets.update(`s${caller}`, String(performance.now()))
/** The smallest write. Its record is larger than the change. */
const label: Write = async ({ nodes, id }) => await nodes.label(id, { set: { at: String(performance.now()) } })

async function writeAtOnce(manager: Manager, write: Write, callers: number): Promise<void> {
  await Promise.all(Array.from({ length: callers }, async (_, caller) => await write(manager, caller)))
}

async function* compare(openFormer: typeof openManager, directory: string, effort: Effort): AsyncGenerator<Row> {
  await using ours = await openManager({ directory: join(directory, 'a'), listen: '127.0.0.1:0' })
  await using former = await openFormer({ directory: join(directory, 'b'), listen: '127.0.0.1:0' })
  for (const manager of [ours, former]) {
    for (let caller = 0; caller < CALLERS; caller += 1)
      await manager.secrets.create({ name: `s${caller}`, value: 'first' })
    for (let done = 0; done < FULL_TRAIL; done += CALLERS) await writeAtOnce(manager, label, CALLERS)
  }
  for (const [call, write] of Object.entries({ 'nodes.label': label, 'secrets.update': update }))
    for (const callers of [1, CALLERS]) {
      const contestant = (name: string, manager: Manager): Contestant => ({
        name,
        units: callers,
        run: () => writeAtOnce(manager, write, callers),
      })
      // A snapshot falls into one round or another, so the median needs many rounds.
      const [audited, plain] = await race([contestant('audited', ours), contestant(VERSUS, former)], {
        ...effort,
        rounds: 3 * effort.rounds,
      })
      const job = `${call}, ${callers} at a time, with a full audit trail`
      yield ratioRow({ job, unit: 'calls/s', atLeast: 0.91 }, audited!, plain!)
    }
}

/** Writes to a manager on disk. The trail cannot be switched off, so the last release without one takes turns with it. */
export const audit: Area = async function* (effort) {
  const project = process.env['BENCH_RELEASE_0_4']
  if (project === undefined) {
    yield {
      job: 'an audited write',
      versus: VERSUS,
      absent: 'set BENCH_RELEASE_0_4 to a project that has installed that release',
    }
    return
  }
  const entry = createRequire(resolve(project, 'package.json')).resolve('leastwise')
  const former = (await import(pathToFileURL(entry).href)) as { readonly openManager: typeof openManager }
  const directory = diskDirectory()
  try {
    yield* compare(former.openManager, directory, effort)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
