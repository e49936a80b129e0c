import { clearWrapper } from 'leastwise/raftlog'
import { createLog } from 'leastwise/raftlog/node'
import { place } from './place.mjs'

const log = await createLog({ ...place, wrapper: clearWrapper })
await log.append([Buffer.from('one'), Buffer.from('two')])
await log.saveSnapshot({ index: 1n, term: 1n, data: Buffer.from('[one]') })
await log.close()
