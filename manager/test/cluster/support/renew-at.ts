import { parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { TlsIdentity } from 'leastwise/identity/node/parts'
import { parseCertificateChain } from 'leastwise/identity/parts'
import { createPendingKey, openManagerLink } from 'leastwise/swarm/node'
import { CODE_TRAILER } from '../../../packages/swarm/src/wire/status.ts'

/** Asks for a new certificate as this identity: the next one, or why there is none. */
export async function renewAt(
  address: string,
  { privateKey, certificateChain, trustBundle }: TlsIdentity,
): Promise<TlsIdentity | string> {
  const [leaf] = parseCertificateChain(certificateChain)
  const { notBefore, notAfter, subject } = leaf!
  const node = parseNodeSubject(subject)
  const credentials = {
    ...node,
    privateKey,
    certificateChain,
    trustBundle: Buffer.from(trustBundle),
    notBefore,
    notAfter,
  }
  using link = openManagerLink(address, { kind: 'identity', credentials })
  try {
    const next = await createPendingKey()
    await link.nodeCa.issueNodeCertificate({ csr: next.csr, token: '' })
    const { certificate } = await link.nodeCa.nodeCertificateStatus({ nodeId: node.nodeId })
    const chain = new TextDecoder().decode(certificate?.certificate)
    return { privateKey: next.privateKey, certificateChain: chain, trustBundle }
  } catch (error) {
    return (error as { readonly metadata: Headers }).metadata.get(CODE_TRAILER) ?? ''
  }
}
