import { openJournal } from 'leastwise/raftlog/node'
import { notes, store, unlockKey } from './state.mjs'

const old = await openJournal({ ...notes, store })
const copy = await openJournal({
  ...notes,
  directory: 'data/single/journal',
  initial: old.state,
})
await copy.append({})
await copy.lock({ unlockKey })
await Promise.all([old.close(), copy.close()])
