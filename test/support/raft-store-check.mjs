// A member of `examples/raft` that runs `checkStore` on the replicated store. It runs in the folder of the built example.
import { checkStore } from 'leastwise/identity/node'
import { startMember } from './start-member.js'
import { storeOf } from './store.js'

const { raft } = await startMember({ onEvent: () => null, onRemoved: () => process.exit(1) })
process.once('SIGUSR2', async () => {
  await checkStore(storeOf(raft))
  console.log('the store passes')
})
console.log(`member ${raft.nodeId} is ready`)
