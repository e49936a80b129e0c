import { ClusterError } from '@leastwise/contract'
import type { ClientIdentity } from '@leastwise/external/ca/node/https-post.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import type { TlsIdentity } from '@leastwise/mtls/tls/options/tls-options.ts'
import type { ManagerIdentity } from './manager-keys.ts'

export const certificateValidityOf = ({
  certificateChain,
}: ManagerIdentity): { readonly notBefore: number; readonly notAfter: number } => {
  const leaf = certificateChain === null ? undefined : parseCertificateChain(certificateChain)[0]
  if (leaf === undefined) throw new ClusterError('JOURNAL_UNREADABLE', 'the key file holds no certificate')
  return leaf
}

/** Whether the certificate has a SPIFFE ID. */
export const hasSpiffeId = ({ certificateChain }: ManagerIdentity): boolean =>
  parseCertificateChain(certificateChain ?? '')[0]?.altNames.some(({ kind }) => kind === 'uri') === true

export const toTlsIdentity = ({ privateKey, certificateChain, trustBundle }: ManagerIdentity): TlsIdentity => ({
  privateKey,
  certificateChain: certificateChain ?? '',
  trustBundle,
})

export const toClientIdentity = ({ privateKey, certificateChain }: ManagerIdentity): ClientIdentity | null =>
  certificateChain === null ? null : { privateKey, certificateChain }
