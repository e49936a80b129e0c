import { clearWrapper } from 'leastwise/raftlog'
import { createLog, fileKeyStore } from 'leastwise/raftlog/node'

const log = await createLog({
  directory: 'log',
  clusterId: 'shop',
  logId: 'orders',
  keys: fileKeyStore('keys'),
  wrapper: clearWrapper,
})
for (const order of ['first', 'second', 'third']) {
  await log.append([Buffer.from(order.repeat(100))])
}
await log.close()
