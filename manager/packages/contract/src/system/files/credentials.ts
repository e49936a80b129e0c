import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import { clearWrapper, type KeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import type { NodeCredentials } from '@leastwise/swarm'
import type { PendingKey } from '@leastwise/swarm/node/internal'
import { ClusterError } from '../../errors.ts'

const utf8Encoder = new TextEncoder()
const utf8Decoder = new TextDecoder('utf-8')

/** Loads the key file as the agent's credentials. Returns null if this node has not joined yet. */
export async function loadCredentials(file: KeyFile): Promise<NodeCredentials | null> {
  const content = await file.load(clearWrapper)
  if (content === null) return null
  const { privateKey, certificateChain, trustBundle, companion } = content
  const leaf = certificateChain === null ? undefined : parseCertificateChain(certificateChain)[0]
  if (leaf === undefined || certificateChain === null) {
    throw new ClusterError(
      'JOURNAL_UNREADABLE',
      'the key file holds no certificate; remove it and join again with a token',
    )
  }
  const { nodeId, clusterId, role } = parseNodeSubject(leaf.subject)
  const { notBefore, notAfter } = leaf
  return {
    nodeId,
    clusterId,
    role,
    privateKey,
    certificateChain,
    trustBundle: utf8Encoder.encode(trustBundle),
    notBefore,
    notAfter,
    ...('temporary' in companion ? { temporary: true } : {}),
    ...(companion['links'] === undefined ? {} : { keyLinks: companion['links'] }),
  }
}

/** Saves the credentials. They are durable when the call resolves. */
export async function saveCredentials(
  file: KeyFile,
  { privateKey, certificateChain, trustBundle, temporary, keyLinks }: NodeCredentials,
): Promise<void> {
  const companion = {
    ...(temporary === true ? { temporary: Uint8Array.of(1) } : {}),
    ...(keyLinks === undefined ? {} : { links: keyLinks }),
  }
  await file.save(
    { privateKey, certificateChain, trustBundle: utf8Decoder.decode(trustBundle), companion },
    clearWrapper,
  )
}

/**
 * Loads the recovery key; null if none is saved. A node uses this key to request a new certificate after its
 * certificate has expired.
 */
export async function loadRecoveryKey(file: KeyFile): Promise<PendingKey | null> {
  const content = await file.load(clearWrapper)
  const csr = content?.companion['request']
  if (content === null || csr === undefined) return null
  return { privateKey: content.privateKey, publicKey: parseCsr(csr).publicKey, csr }
}

/** Saves the recovery key. It is durable when the call resolves. */
export async function saveRecoveryKey(file: KeyFile, { privateKey, csr }: PendingKey): Promise<void> {
  await file.save({ privateKey, certificateChain: null, trustBundle: '', companion: { request: csr } }, clearWrapper)
}

export const certificateSerialOf = ({ certificateChain }: NodeCredentials): string =>
  parseCertificateChain(certificateChain)[0]?.serial ?? ''
