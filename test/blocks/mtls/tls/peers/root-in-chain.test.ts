import { once } from 'node:events'
import { connect, createServer } from 'node:tls'
import { hotTls, type TlsIdentity } from 'leastwise/identity/node/parts'
import { expect, it, vi } from 'vitest'
import { testCluster } from '../../../../support/test-authority.ts'
import { listening } from '../../support/hot-tls-support.ts'
import { identityOf } from '../../support/tls-support.ts'

const [cluster, other] = [await testCluster(), await testCluster()]
const own = identityOf(await cluster.issue({ role: 'manager' }))

function chainOfServer(identity: TlsIdentity) {
  const setSecureContext = vi.fn<(options: { cert?: unknown }) => void>()
  hotTls(identity).serve({ setSecureContext })()
  return setSecureContext.mock.calls[0]?.[0].cert
}

it('a server names the only root behind its lone leaf', () => {
  expect(chainOfServer(own)).toBe(own.certificateChain + cluster.root.pem)
})

it.each([
  ['two roots', { trustBundle: cluster.root.pem + other.root.pem }],
  ['a root that has not issued the leaf', { trustBundle: other.root.pem }],
  ['a chain that has its root', { certificateChain: own.certificateChain + cluster.root.pem }],
])('a server keeps its chain with %s', (_, change) => {
  const identity = { ...own, ...change }
  expect(chainOfServer(identity)).toBe(identity.certificateChain)
})

it('a client gets the certificates that OpenSSL would send by itself', async () => {
  const hot = hotTls(own)
  const [plain, served] = [createServer(hot.serverOptions()), createServer(hot.serverOptions())]
  hot.serve(served)
  for (const server of [plain, served]) {
    const socket = connect({ host: '127.0.0.1', port: await listening(server), rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    const { issuerCertificate } = socket.getPeerCertificate(true)
    socket.destroy()
    expect(new Uint8Array(issuerCertificate.raw)).toEqual(cluster.root.der)
  }
})
