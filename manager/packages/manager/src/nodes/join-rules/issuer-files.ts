import { X509Certificate } from 'node:crypto'
import { asError, ClusterError } from '@leastwise/contract'
import { readLimitedFile } from '@leastwise/contract/read-file'
import { readUnverifiedClaims } from '@leastwise/peer'
import { readCredentialFile } from '../../sources/credential-file.ts'
import type { JoinRule } from '../../state/parts/identity/join-rules.ts'

/**
 * Reads the root certificates for HTTPS connections to an issuer.
 *
 * @throws ClusterError `USAGE`
 */
export const readIssuerCaFile = async (path: string): Promise<string> =>
  await readCredentialFile(path, "the issuer's CA file", readLimitedFile)

/**
 * Reads the bearer token for an issuer. The file must hold a JWT of this issuer. Without this check, a remote operator,
 * who chooses the path, could make the manager send out the content of any file.
 *
 * @throws ClusterError `USAGE`
 */
export async function readIssuerTokenFile(path: string, issuer: string): Promise<string> {
  const token = (await readCredentialFile(path, "the issuer's token file")).trim()
  if (readUnverifiedClaims(token)?.['iss'] === issuer) return token
  throw new ClusterError('USAGE', "the issuer's token file does not hold a JWT of this issuer; name another one")
}

async function checkCaFile(path: string): Promise<void> {
  const text = await readIssuerCaFile(path)
  try {
    new X509Certificate(text)
  } catch {
    throw new ClusterError('USAGE', "the issuer's CA file does not hold a certificate in PEM; name another one")
  }
}

/** Reads the files of a rule on this manager, and returns a message for each file that cannot be used. */
export async function findIssuerFileProblems({ issuer, caFile, tokenFile }: JoinRule): Promise<readonly string[]> {
  const results = await Promise.allSettled([
    ...(caFile === undefined ? [] : [checkCaFile(caFile)]),
    ...(tokenFile === undefined ? [] : [readIssuerTokenFile(tokenFile, issuer)]),
  ])
  return results.flatMap((one) =>
    one.status === 'rejected' ? [`on this manager, ${asError(one.reason).message}`] : [],
  )
}
