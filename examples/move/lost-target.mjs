import { generateUnlockKey, openCa } from 'leastwise/identity/node'
import { memoryStore, moveBlocks } from 'leastwise/stores'

const from = { directory: 'data/rehearsal' }
const unlockKey = generateUnlockKey()
const original = await openCa({ ...from, unlockKey })
await original.close()

const move = { from, unlockKey, blocks: ['ca'] }
await moveBlocks({ ...move, to: { store: memoryStore() } }) // a mistake
await moveBlocks({ ...move, targetIsLost: true })

const ca = await openCa({ ...from, unlockKey })
console.log('same cluster:', ca.clusterId === original.clusterId)
await ca.close()
