import { nextTurn } from './pauses.ts'

const SLICE_MS = 8

/** Calls `use` for each item, and lets the application's event loop run in between. */
export async function inSlices<Item>(items: Iterable<Item>, use: (item: Item) => Promise<void> | void): Promise<void> {
  let began = performance.now()
  for (const item of items) {
    if (performance.now() - began > SLICE_MS) {
      await nextTurn()
      began = performance.now()
    }
    const pending = use(item)
    if (pending !== undefined) await pending
  }
}

/** Yields the offset of each piece of `step` bytes. */
export function* offsetsIn(bytes: Uint8Array, step: number): Generator<number, void, void> {
  for (let offset = 0; offset < bytes.length; offset += step) yield offset
}
