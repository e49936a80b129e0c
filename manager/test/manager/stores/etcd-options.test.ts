import { etcdLog } from 'leastwise/etcd'
import { expect, it } from 'vitest'

it('etcdLog names the missing field if its tls option uses the Node.js field names "ca", "cert" and "key"', () => {
  const tls = { ca: 'roots', cert: 'certificate', key: 'key' } as never
  expect(() => etcdLog({ endpoints: ['https://127.0.0.1:1'], tls })).toThrow(
    'etcdLog: tls.trustBundle must be a string',
  )
})
