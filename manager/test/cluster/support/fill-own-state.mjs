// Runs `fill-heap.mjs` on an own state of a manager in the working directory.
import { openManager } from 'leastwise'
import { decider, fillHeap } from '../../../../test/blocks/log/support/fill-heap.mjs'

const [kind, storedCount] = process.argv.slice(2)
const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', state: { values: decider } })
const own = {
  commit: (event) => manager.commit('values', event),
  state: () => manager.state('values'),
  close: () => manager.close(),
}
await fillHeap(own, kind, Number(storedCount))
