import { fileKeyStore } from 'leastwise/raftlog/node'

export const ids = { clusterId: 'my-cluster', logId: 'node-1' }
export const place = { ...ids, directory: 'log', keys: fileKeyStore('keys') }
