export { acceptRolledBackLog } from '@leastwise/raftlog'
export { allowClearText } from '@leastwise/raftlog-etcd/node'
export { type EtcdLogOptions, etcdLog } from '../manager/startup/etcd-log.ts'
