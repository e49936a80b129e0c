import { etcdLog } from '@leastwise/cluster/etcd'
import { expect, it } from 'vitest'

it('etcdLog names the missing field if the tls option uses the Node.js names ca, cert and key', () => {
  const tls = { ca: 'roots', cert: 'certificate', key: 'key' } as never
  expect(() => etcdLog({ endpoints: ['https://127.0.0.1:1'], tls })).toThrow('etcdLog: tls.trustBundle is undefined')
})
