import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { FAULTS, suspendAll, takeSnapshot } from './faults.ts'
import { Fleet, type Shape } from './fleet.ts'
import { attack, probe, settle } from './laws.ts'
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
    if (!isOver()) void Promise.all([probe(fleet), attack(fleet)])
  }
}

/** Up to three faults overlap. */
async function causeFaults(fleet: Fleet): Promise<void> {
  const { world } = fleet
  let isOver = false
  void keepCalling(fleet, () => isOver)
  const faults = Array.from({ length: 1 + world.below(3) }, async () => {
    const fault = world.pick(Object.values(FAULTS))
    await world.sleep(world.pick([0, 5, 1000, 10_000]))
    await fault(fleet)
  })
  await Promise.all(faults)
  isOver = true
}

/** One round of faults. It resolves when they have stopped. */
export type Round = (fleet: Fleet) => Promise<void>

export const randomRound: Round = async (fleet) =>
  await (fleet.world.below(12) === 0 ? suspendAll(fleet) : causeFaults(fleet))

/** Runs one seed, and returns its history. If a law is broken, the error names a file with the history. */
export async function simulate(seed: number, rounds = Array.from({ length: 4 }, () => randomRound)): Promise<string[]> {
  await using world = new World(seed)
  const fleet = new Fleet(world, { ...SHAPES[seed % SHAPES.length]!, onStore: seed % 8 === 6 })
  try {
    await world.run(async () => {
      await fleet.found()
      await settle(fleet)
      for (const member of fleet.members) await takeSnapshot(fleet, member)
      for (const round of rounds) {
        await round(fleet)
        await settle(fleet)
      }
    })
  } catch (cause) {
    const folder = join(import.meta.dirname, '../../..', HISTORIES)
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, `${seed}.txt`), `${world.history.join('\n')}\n`)
    throw new Error(`seed ${seed}: ${(cause as Error).message}\nIts history is ${HISTORIES}/${seed}.txt`, { cause })
  } finally {
    // A worker that is killed leaves its empty directory for secrets.
    for (const name of [...fleet.ids].flatMap((id) => [id, `${id}.alive`]))
      rmSync(`/dev/shm/leastwise-${process.geteuid?.()}-${name}`, { recursive: true, force: true })
  }
  return world.history
}
