export { acceptRolledBackLog } from '@leastwise/log/anchor/anchoring.ts'
export { type EtcdLogOptions, etcdLog } from '@leastwise/manager'
export { allowClearText } from '@leastwise/raftlog-etcd/node'
