// Fills an application's state until it is refused, or goes on with a full one. It runs in a process with a small heap.
import assert from 'node:assert/strict'

const range = (from, count) => Array.from({ length: count }, (_, at) => from + at)

/** For each kind of state: the number of values in one event, and the value for an id. */
const KINDS = {
  texts: [100, (id) => ({ id, note: 'x'.repeat(4000) })],
  'wide texts': [100, (id) => ({ id, note: '€'.padEnd(4000, 'x') })],
  bytes: [4, () => new Uint8Array(100_000)],
  'short bytes': [2000, () => new Uint8Array(32)],
  records: [2000, (id) => ({ id, name: `customer ${id}`, mail: `${id}@example.com`, tags: ['new'] })],
  'empty objects': [5000, () => ({})],
}

export const decider = {
  initial: new Map(),
  decide: (_, event) => [event],
  evolve: (values, { add = [], remove = [] }) => {
    for (const [id, value] of add) values.set(id, value)
    for (const id of remove) values.delete(id)
    return values
  },
}

/**
 * Prints the number of values.
 *
 * @param own - Has `commit`, `state`, `close`, and perhaps `snapshot`.
 * @param storedCount - What the last run has printed.
 */
export async function fillHeap(own, kind, storedCount) {
  const [perEvent, valueOf] = KINDS[kind]
  const put = (from) => own.commit({ add: range(from, perEvent).map((id) => [id, valueOf(id)]) })
  assert.equal(own.state().size, storedCount)
  if (storedCount > 0) {
    await own.commit({ remove: [storedCount - 1] })
    await own.commit({ remove: range(storedCount - 2 * perEvent, 2 * perEvent) })
  }
  let refusal = null
  while (refusal === null) await put(own.state().size).catch((error) => (refusal = error))
  assert.equal(refusal.code, 'STATE_TOO_LARGE', refusal.stack)
  assert.match(refusal.message, /heap/)
  await own.snapshot?.()
  // The log then holds as many bytes in events as in its snapshot.
  if (process.env.REPLACE_ALL) for (let from = 0; from < own.state().size * 0.95; from += perEvent) await put(from)
  console.log(own.state().size)
  await own.close()
}
