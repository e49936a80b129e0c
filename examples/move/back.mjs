import { moveBlocks } from 'leastwise/stores'
import { store, unlockKey } from './state.mjs'

const to = { directory: 'data/single' }
await moveBlocks({ from: { store }, to, unlockKey })
