import { clearWrapper } from 'leastwise/raftlog'
import { openLog } from 'leastwise/raftlog/node'
import { place } from './place.mjs'

const log = await openLog({ ...place, wrapper: clearWrapper })
const snapshot = await log.loadSnapshot()
const from = (snapshot?.index ?? 0n) + 1n
for await (const { index, data } of log.entries({ from })) {
  console.log(index, Buffer.from(data).toString())
}
await log.close()
