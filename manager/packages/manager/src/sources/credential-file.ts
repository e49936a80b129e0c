import { stat } from 'node:fs/promises'
import { ClusterError, decodeText } from '@leastwise/contract'
import { describeReadError, readSecretFile } from '@leastwise/contract/read-file'

/** The size limit for a credential file. Tokens and identities are far smaller. */
const MAX_CREDENTIAL_FILE_BYTES = 64 * 1024

/**
 * Reads a token file or an identity file. A pipe or a device is refused. A running manager reads the file repeatedly,
 * and reading a pipe or a device would block the whole process.
 *
 * @param read - The function that reads the file. The default function refuses a file that every user can read.
 * @throws ClusterError `USAGE`
 */
export async function readCredentialFile(
  path: string,
  name: string,
  read: (path: string, name: string) => Uint8Array = readSecretFile,
): Promise<string> {
  const found = await stat(path).catch((cause: unknown) => {
    throw new ClusterError('USAGE', `${name} ${describeReadError(cause)}; restore it, or name another one`, { cause })
  })
  if (!found.isFile()) throw new ClusterError('USAGE', `${name} is not a regular file; name a regular file`)
  if (found.size > MAX_CREDENTIAL_FILE_BYTES)
    throw new ClusterError('USAGE', `${name} is too large; name the right one`)
  const bytes = read(path, name)
  const text = decodeText(bytes)
  bytes.fill(0)
  // A comment in Latin-1 does no harm. A part in UTF-16 would be left out, or be taken for a wrong credential.
  if (text.includes('\0')) throw new ClusterError('USAGE', `${name} has a zero byte; save it as UTF-8`)
  return text
}
