export { type EtcdLogOptions, etcdLog } from '@leastwise/manager'
export { acceptRolledBackLog } from '@leastwise/raftlog/internal'
export { allowClearText } from '@leastwise/raftlog-etcd/node'
