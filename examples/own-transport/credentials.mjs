import { createCsr, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, systemPorts as ports } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'

const signer = createNodeKey()
const root = await selfSignedRoot(signer, ports)
const ca = await openAuthority({ certificate: root, signer }, ports)

const clusterId = createId(ports.random)
const nodeId = createId(ports.random)
const lifetimeMs = 3_600_000
const subject = { clusterId, nodeId, role: 'manager', lifetimeMs }

export async function issueCredentials() {
  const key = createNodeKey()
  const csr = await createCsr(key)
  const certificate = await issueCertificate(ca, csr, subject, ports)
  return {
    privateKey: exportPrivateKey(key),
    certificateChain: certificate.pem,
    trustBundle: root.pem,
  }
}
