// Runs `fill-heap.mjs` on a journal in the working directory.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { openJournal } from 'leastwise/raftlog/node'
import { decider, fillHeap } from './fill-heap.mjs'

const [storage, unlockKey, kind, storedCount] = process.argv.slice(2)

const listIndexes = () =>
  readdirSync('.')
    .map(Number)
    .sort((one, other) => one - other)

/** A store for one process, with a file for each record. */
const store = {
  read: async (_, from) =>
    listIndexes()
      .filter((index) => index >= from)
      .map((index) => ({ index, record: readFileSync(String(index)) })),
  append: async (_, index, record) => {
    writeFileSync(String(index), record, { flag: 'wx' })
    return true
  },
  trim: async (_, before) => {
    for (const index of listIndexes()) if (index < before) rmSync(String(index))
  },
}

const place = storage === 'store' ? { store } : { directory: 'journal' }
const journal = await openJournal({ ...place, ...decider, unlockKey })
const { commit, close, lock } = journal
const own = { commit, close, state: () => journal.state, snapshot: () => lock({ unlockKey }) }
await fillHeap(own, kind, Number(storedCount))
