import { createServer } from 'node:https'
import { Code, ConnectError } from '@connectrpc/connect'
import { type EtcdClientOptions, etcdClient, etcdStore } from 'leastwise/stores'
import { expect, it, onTestFinished } from 'vitest'
import { statusError } from '../../../../blocks/external/src/etcd/etcd-status.ts'
import { reasonOfStoreFailure } from '../../../../blocks/storage/src/failures/failure-reason.ts'
import { listen } from '../../machine/support.ts'
import { DOWN, openServer } from '../../protocol/support.ts'

const call = { signal: new AbortController().signal }

function connect(endpoints: readonly string[], tls: Partial<EtcdClientOptions['tls']>) {
  const client = etcdClient({ endpoints, tls: { trustBundle: '', certificateChain: '', privateKey: '', ...tls } })
  onTestFinished(client.close)
  return client
}

/** A server of HTTP/1.1, and the root that verifies it. */
async function otherServer() {
  const { me } = await openServer()
  return { url: await listen(createServer(me.serverOptions())), trustBundle: me.trustBundle }
}

it.each(['tls/ca.pem', '', 'no PEM'])('refuses the trustBundle %j at once', (trustBundle) => {
  expect(() => connect([DOWN], { trustBundle })).toThrow(TypeError)
  expect(() => connect([DOWN], { trustBundle })).toThrow('not its path')
})

it('takes a trustBundle as bytes and a host name, and refuses an IP address as serverName', async () => {
  const { trustBundle } = (await openServer()).ca
  connect([DOWN], { trustBundle: new TextEncoder().encode(trustBundle) as never, serverName: '1.etcd.example' })
  for (const serverName of ['127.0.0.1', '::1'])
    expect(() => connect([DOWN], { trustBundle, serverName })).toThrow('no IP address')
})

it('says that a server without HTTP/2 is another service', async () => {
  const { url, trustBundle } = await otherServer()
  await expect(connect([url], { trustBundle }).range({ key: 'a' }, call)).rejects.toThrow('another service')
})

it('lets the store name a certificate as the cause while one member is down, without advice on system roots', async () => {
  const [{ me }, { ca }] = [await openServer(), await openServer()]
  const url = await listen(createServer({ ...me.serverOptions(), ALPNProtocols: ['h2'] }))
  const store = etcdStore(connect([url, DOWN], { trustBundle: ca.trustBundle }))
  const error: unknown = await store.read('a', 0).catch((thrown: unknown) => thrown)
  expect(error).toMatchObject({ code: 'ETCD_UNTRUSTED' })
  expect(reasonOfStoreFailure(error)).toMatch(/is not trusted.*another member does not answer/)
  expect(reasonOfStoreFailure(error)).not.toContain('--use-system-ca')
}, 30_000)

it('names the peer port if a certificate is refused', () => {
  const alert = Object.assign(new Error('alert'), { code: 'ERR_SSL_SSL/TLS_ALERT_BAD_CERTIFICATE' })
  expect(statusError(ConnectError.from(alert)).message).toContain("or this is etcd's peer port")
})

it('names the quota and the room for a removal if etcd is full', () => {
  const full = statusError(new ConnectError('etcdserver: mvcc: database space exceeded', Code.ResourceExhausted))
  expect(reasonOfStoreFailure(full)).toMatch(/--quota-backend-bytes.*another copy of all secrets, ETCD_FULL/)
})

it.each([
  ['rpc not supported for learner', Code.FailedPrecondition],
  ['not capable', Code.FailedPrecondition],
  ['revision of auth store is old', Code.InvalidArgument],
])('lets the store try again at the next member after "%s"', (words, status) => {
  expect(statusError(new ConnectError(`etcdserver: ${words}`, status)).code).toBe('ETCD_UNREACHABLE')
})
