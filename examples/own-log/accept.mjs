import { openLog } from 'leastwise/raftlog/node'
import { acceptRolledBackLog } from 'leastwise/raftlog/parts'
import { anchor, options } from './anchored.mjs'

const anchoring = { anchor, [acceptRolledBackLog]: 2 }
const log = await openLog({ ...options, directory: 'old-copy', anchoring })
console.log(log.lastIndex)
await log.close()
