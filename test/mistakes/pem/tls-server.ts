// A cluster with one node, and a server with a certificate of that cluster, for the calls that need a connection.

import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { createCsr, issueCertificate, issueHostCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, systemPorts } from 'leastwise/identity/node'
import { afterAll } from 'vitest'

export const rootKey = createNodeKey()
export const root = await selfSignedRoot(rootKey, { ...systemPorts, commonName: 'own' })
export const otherRoot = await selfSignedRoot(createNodeKey(), { ...systemPorts, commonName: 'other' })
export const authority = await openAuthority({ certificate: root, signer: rootKey }, systemPorts)

export const key = createNodeKey()
export const csr = await createCsr(key)
export const node = { nodeId: 'n'.repeat(25), role: 'manager' } as const
export const grant = { ...node, clusterId: 'c'.repeat(25), lifetimeMs: 3_600_000 }
export const leaf = await issueCertificate(authority, csr, grant, systemPorts)

/** The root that counts comes last, so that a reader that stops early fails. */
export const identity = {
  privateKey: exportPrivateKey(key, 'pem'),
  certificateChain: leaf.pem,
  trustBundle: otherRoot.pem + root.pem,
}

const hostGrant = { hosts: ['127.0.0.1'], lifetimeMs: grant.lifetimeMs }
const host = await issueHostCertificate(authority, csr, hostGrant, systemPorts)

/** A `RangeResponse` of etcd with the revision 7, behind the prefix of gRPC. */
const ANSWER = Buffer.of(0, 0, 0, 0, 4, 0x0a, 2, 0x18, 7)

/** It answers each client that has a certificate of the cluster. */
export const server = createSecureServer(
  { key: identity.privateKey, cert: host.pem, ca: root.pem, requestCert: true, allowHTTP1: true },
  (request, response) => {
    request.resume().on('end', () => {
      response.writeHead(200, { 'content-type': 'application/grpc', 'grpc-status': '0' }).end(ANSWER)
    })
  },
)
const sockets: TLSSocket[] = []
server.on('secureConnection', (socket: TLSSocket) => sockets.push(socket))
await once(server.listen(0, '127.0.0.1'), 'listening')
afterAll(() => {
  server.close()
  for (const socket of sockets) socket.destroy()
})

export const port = (server.address() as AddressInfo).port
export const url = `https://127.0.0.1:${port}`
