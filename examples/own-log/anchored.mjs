import { clearWrapper } from 'leastwise/raftlog'
import { fileAnchor, fileKeyStore } from 'leastwise/raftlog/node'

export const anchor = fileAnchor('head') // In production, use another disk.
export const options = {
  directory: 'log',
  clusterId: 'shop',
  logId: 'node-1',
  keys: fileKeyStore('keys'),
  wrapper: clearWrapper,
  anchoring: { anchor },
}
