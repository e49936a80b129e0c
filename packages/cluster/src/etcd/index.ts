export { type EtcdLogOptions, etcdLog } from '../manager/startup/etcd-log.ts'
