import { join } from 'node:path'
import { type Manager, openManager } from '@leastwise/cluster'
import { type Contestant, type Effort, race } from '../harness.ts'
import { type Row, ratioRow } from '../row.ts'

const CALLERS = 32
const FULL_TRAIL = 100_000

type Write = (manager: Manager, caller: number) => Promise<unknown>

const update: Write = async ({ secrets }, caller) => await secrets.update(`s${caller}`, String(performance.now()))
/** The smallest write. Its record is larger than the change. */
const label: Write = async ({ nodes, id }) => await nodes.label(id, { set: { at: String(performance.now()) } })

async function writeAtOnce(manager: Manager, write: Write, callers: number): Promise<void> {
  await Promise.all(Array.from({ length: callers }, async (_, caller) => await write(manager, caller)))
}

/** @param released - The URL of the release's main module. */
export async function* compareWrites(released: string, directory: string, effort: Effort): AsyncGenerator<Row> {
  const { openManager: openFormer } = (await import(released)) as { readonly openManager: typeof openManager }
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
      const [now, before] = await race([contestant('this checkout', ours), contestant('the release', former)], {
        ...effort,
        rounds: 3 * effort.rounds,
      })
      const job = `${call}, ${callers} at a time, with a full audit trail`
      yield ratioRow({ job, unit: 'calls/s', atLeast: 0.91 }, now!, before!)
    }
}
