import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { cause, FAULTS, type FaultName, takeSnapshot } from './faults.ts'
import { Fleet, type Shape } from './fleet.ts'
import type { Law } from './law-names.ts'
import { attack, probe, settle } from './laws.ts'
import { quietHour } from './quiet-hour.ts'
import type { Round } from './scripts.ts'
import { World } from './world.ts'

const SHAPES: readonly Shape[] = [
  { kind: 'cluster', managers: 1 },
  { kind: 'blocks', managers: 1 },
  { kind: 'cluster', managers: 2 },
  { kind: 'blocks', managers: 2 },
]
const HISTORIES = `.leastwise/tests/${process.env['FLEET_CHECKOUT'] === undefined ? 'fleet' : 'other-fleet'}`

/** The members and the attackers keep calling during the faults, less and less often. */
async function keepCalling(fleet: Fleet, isOver: () => boolean): Promise<void> {
  for (let pauseMs = 3000; !isOver(); pauseMs *= 4) {
    await fleet.world.sleep(pauseMs)
    if (!isOver() && !fleet.outsider.isAsleep) void Promise.all([fleet.isThorough && probe(fleet), attack(fleet)])
  }
}

const OVERLAPPING = (Object.keys(FAULTS) as FaultName[]).filter((name) => name !== 'suspendAll' && name !== 'outage')

/** Up to three faults overlap. */
export const randomRound: Round = async (fleet) => {
  const { world } = fleet
  fleet.isThorough = true
  const draw = world.below(12)
  if (draw === 0 || (draw === 1 && fleet.shape.kind === 'blocks')) {
    await cause(fleet, draw === 0 ? 'suspendAll' : 'outage')
    return
  }
  const faults = Array.from({ length: 1 + world.below(3) }, async () => {
    const name = world.pick(OVERLAPPING)
    await world.sleep(world.pick([0, 5, 1000, 10_000]))
    await cause(fleet, name)
  })
  await Promise.all(faults)
}

export const shapeOf = (seed: number): Shape => ({
  ...SHAPES[seed % SHAPES.length]!,
  onStore: seed % 8 === 6,
  withUrl: [1, 7].includes(seed % 8) ? 'node1' : 'node2',
})

/** What has happened in a run. */
export interface Run {
  readonly history: readonly string[]
  readonly faults: ReadonlySet<string>
  readonly exercised: ReadonlySet<Law>
}

/** The names of a machine's directories follow from its seed, so runs at the same time must not share a parent. */
function temporaryTmpfs(): { readonly path: string } & Disposable {
  const path = mkdtempSync('/dev/shm/fleet-')
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true, maxRetries: 5 }) }
}

/** Runs one seed. If a law is broken, the error names a file with the history. */
export async function simulate(seed: number, rounds: readonly Round[], { endsQuietly = true } = {}): Promise<Run> {
  using tmpfs = temporaryTmpfs()
  await using world = new World(seed)
  const fleet = new Fleet(world, shapeOf(seed))
  try {
    await world.run(async () => {
      await fleet.found(tmpfs.path)
      await settle(fleet)
      for (const member of fleet.members) await takeSnapshot(fleet, member)
      for (const round of rounds) {
        let isOver = false
        void keepCalling(fleet, () => isOver)
        await round(fleet)
        isOver = true
        await settle(fleet)
      }
      if (endsQuietly) await quietHour(fleet)
    })
  } catch (error) {
    const folder = join(import.meta.dirname, '../../../..', HISTORIES)
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, `${seed}.txt`), `${world.history.join('\n')}\n`)
    throw new Error(`seed ${seed}: ${(error as Error).message}\nIts history is ${HISTORIES}/${seed}.txt`, {
      cause: error,
    })
  } finally {
    // A worker that is killed leaves its empty directory for secrets.
    for (const name of [...fleet.ids].flatMap((id) => [id, `${id}.alive`]))
      rmSync(`/dev/shm/leastwise-${process.geteuid?.()}-${name}`, { recursive: true, force: true })
  }
  return { history: world.history, faults: fleet.faults, exercised: world.exercised }
}
