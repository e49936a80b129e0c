import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'

const options = { directory: 'journal', unlockKey: generateUnlockKey(), initial: 0, evolve: (sum, n) => sum + n }
const journal = await openJournal(options)
await journal.append(7)
await journal.close()
console.log((await openJournal(options)).state)
