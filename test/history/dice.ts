import { seededRandom } from '../support/seeded-random.ts'

export interface Dice {
  readonly below: (limit: number) => number
  readonly pick: <Item>(items: readonly Item[]) => Item
}

/** The seed fixes the choices, and not the timing of the processes. */
export function createDice(seed: number): Dice {
  const { bytes } = seededRandom(seed)
  const below = (limit: number): number => Buffer.from(bytes(4)).readUInt32BE() % limit
  return { below, pick: (items) => items[below(items.length)]! }
}
