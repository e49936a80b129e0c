import {
  ClusterError,
  decodeText,
  formatPrivateKey,
  parsePrivateKeyFile,
  readPrivateFile,
  writePrivateFile,
} from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { formatCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { createCsr } from '@leastwise/identity/certificate/csr.ts'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node/signer.ts'
import type { TlsIdentity } from '@leastwise/mtls/tls/options/tls-options.ts'
import type { ManagerTrust } from '@leastwise/mtls/tls/peers/manager-check.ts'
import { readEvictionsPemBlock } from './known-evictions.ts'

/**
 * The size limit of an identity file. A key, a certificate and two roots take less than 8 KiB. Each eviction adds 16
 * bytes.
 */
const MAX_IDENTITY_FILE_BYTES = 32 * 1024 * 1024

const invalidIdentityError = (problem: string, options?: ErrorOptions): ClusterError =>
  new ClusterError('OPERATOR_IDENTITY_UNFIT', `the identity file ${problem}`, options)

/** An operator's TLS identity, and the rules for which managers it trusts. */
export interface OperatorTlsIdentity extends TlsIdentity {
  readonly managers?: ManagerTrust
}

/**
 * Makes a key for an operator, in a new file that only its owner can read.
 *
 * @returns PEM of the request, for a manager to sign.
 */
export async function createIdentityFile(path: string): Promise<string> {
  const key = createNodeKey()
  writePrivateFile(path, formatPrivateKey(exportPrivateKey(key)), (isThere, options) =>
    invalidIdentityError(
      isThere ? 'exists already; name a new one' : 'cannot be made there; name another place',
      options,
    ),
  )
  return (await createCsr(key)).pem
}

function parseIdentityCertificates(text: string): readonly Certificate[] {
  try {
    return parseTrustBundle(pemInFile('certificate', text)).roots
  } catch (cause) {
    if (!(cause instanceof IdentityError)) throw cause
    throw invalidIdentityError(
      'lacks its certificates, or has damaged ones; append what operator issue printed for it',
      { cause },
    )
  }
}

/**
 * Reads an identity file. It holds an operator's key, followed by the output of `operator issue` for that key.
 *
 * @throws ClusterError `OPERATOR_IDENTITY_UNFIT`
 */
export function readIdentityFile(path: string, now: number): OperatorTlsIdentity {
  const unreadable = 'cannot be read; name the one that operator request made'
  const text = decodeText(readPrivateFile(path, MAX_IDENTITY_FILE_BYTES, invalidIdentityError, unreadable))
  const privateKey = parsePrivateKeyFile(text, 'the identity file', 'OPERATOR_IDENTITY_UNFIT')
  const [leaf, ...roots] = parseIdentityCertificates(text)
  if (leaf === undefined || leaf.isCa || roots.length === 0 || !roots.every(({ isCa }) => isCa))
    throw invalidIdentityError('lacks the certificates; append what operator issue printed for it')
  if (leaf.notAfter < now)
    throw invalidIdentityError('has a certificate that has ended; ask for a new one with a new operator request')
  const trustBundle = roots.map(({ pem }) => pem).join('')
  const identity = { privateKey, certificateChain: formatCertificateChain([leaf]), trustBundle }
  const evictions = readEvictionsPemBlock(text, leaf)
  return evictions === null ? identity : { ...identity, managers: { evictions: { view: evictions } } }
}
