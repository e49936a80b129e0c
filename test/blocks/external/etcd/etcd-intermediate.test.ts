// etcd's own CA is often an intermediate of a company's root, and its CA file then has only that intermediate.
import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { createCsr, issueHostCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, systemPorts } from 'leastwise/identity/node'
import { etcdClient } from 'leastwise/stores'
import { expect, it, onTestFinished } from 'vitest'
import { signCopyOfRoot } from '../../../../packages/identity/src/issuing/cross-sign.ts'
import { drawSerial } from '../../../../packages/identity/src/issuing/new-certificate.ts'

/** A `RangeResponse` with the revision 7, behind the prefix of gRPC. */
const ANSWER = Buffer.of(0, 0, 0, 0, 4, 0x0a, 2, 0x18, 7)
const lifetimeMs = 3_600_000

const companyKey = createNodeKey()
const companyRoot = await selfSignedRoot(companyKey, { ...systemPorts, commonName: 'company' })

/** Returns an intermediate of the company, and the options of a server with a certificate from it. */
async function createDepartment(commonName: string) {
  const signer = createNodeKey()
  const root = await selfSignedRoot(signer, { ...systemPorts, commonName })
  const terms = { serial: drawSerial(systemPorts.random), now: Date.now(), lifetimeMs }
  const intermediate = await signCopyOfRoot({ ...terms, root, issuer: companyRoot, signer: companyKey })
  const authority = await openAuthority({ certificate: root, signer }, systemPorts)
  const key = createNodeKey()
  const grant = { hosts: ['127.0.0.1'], lifetimeMs }
  const { pem } = await issueHostCertificate(authority, await createCsr(key), grant, systemPorts)
  return { intermediate, server: { key: exportPrivateKey(key, 'pem'), cert: pem + intermediate.pem } }
}

const own = await createDepartment('etcd')

async function readFrom({ server }: typeof own, trustBundle: string) {
  const member = createSecureServer(server, (_, response) => {
    response.writeHead(200, { 'grpc-status': '0' }).end(ANSWER)
  })
  onTestFinished(() => void member.close())
  await once(member.listen(0, '127.0.0.1'), 'listening')
  const endpoints = [`https://127.0.0.1:${(member.address() as AddressInfo).port}`]
  const tls = { trustBundle, certificateChain: own.server.cert, privateKey: own.server.key }
  await using etcd = etcdClient({ endpoints, tls, callTimeoutMs: 30_000 })
  return await etcd.range({ key: 'a' }, { signal: new AbortController().signal })
}

it('trusts the members of an intermediate without its root', async () => {
  expect(await readFrom(own, own.intermediate.pem)).toMatchObject({ revision: 7n })
})

it("trusts a sibling's server only with the common root", async () => {
  const sibling = await createDepartment('shop')
  await expect(readFrom(sibling, own.intermediate.pem)).rejects.toThrowCode('ETCD_UNTRUSTED')
  expect(await readFrom(sibling, companyRoot.pem)).toMatchObject({ revision: 7n })
})
