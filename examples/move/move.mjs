import { existsSync } from 'node:fs'
import { openJournal } from 'leastwise/raftlog/node'
import { moveBlocks } from 'leastwise/stores'
import { directory, notes, store, unlockKey } from './state.mjs'

const journalPath = `${directory}/journal`
if (!existsSync(journalPath)) throw new Error(`${journalPath} is missing`)

await moveBlocks({ from: { directory }, to: { store }, unlockKey })

const old = await openJournal({ ...notes, directory: journalPath })
const copy = await openJournal({ ...notes, store, initial: old.state })
await copy.lock({ unlockKey })
await Promise.all([old.close(), copy.close()])
console.log('moved')
