import { ClusterError } from '@leastwise/contract'
import { type CfsslUrl, parseCfsslUrl } from '@leastwise/external/ca/cfssl-url.ts'
import { hmacAuthenticator } from '@leastwise/external/ca/node/hmac-authenticator.ts'
import type { ClientIdentity } from '@leastwise/external/ca/node/https-post.ts'
import type { RequestAuthenticator } from '@leastwise/external/ca/ports.ts'
import type { ExternalCaSettings } from '@leastwise/manager'
import { type ParsedArguments, readStringOption } from '../command.ts'
import { readOneLineSecretFileOption, readPemOption, readPrivateKeyOption } from '../file-flags.ts'

/** The flags of `leastwise manager` that configure an external CA. */
const EXTERNAL_CA_FLAG_NAMES = [
  'external-ca',
  'external-ca-root',
  'external-ca-server-root',
  'external-ca-client-cert',
  'external-ca-client-key',
  'external-ca-auth-key-file',
] as const

/** The flag for an external CA that holds the key of the next root, instead of the key of the current root. */
const EXTERNAL_CA_FOR_NEXT_ROOT_FLAG = 'external-ca-for-next-root'

const usageError = (message: string, options?: ErrorOptions): ClusterError =>
  new ClusterError('USAGE', message, options)

/**
 * Parses the URL of a cfssl server. A URL without a path gets cfssl's default path: `/api/v1/cfssl/authsign` for
 * requests with a token, and `/api/v1/cfssl/sign` otherwise.
 */
function parseCfsslUrlFlag(text: string, withToken: boolean): CfsslUrl {
  const bare = /^https:\/\/[^/]+\/?$/.test(text)
  const endpoint = withToken ? 'authsign' : 'sign'
  const url = parseCfsslUrl(bare ? `${text.replace(/\/$/, '')}/api/v1/cfssl/${endpoint}` : text)
  if (url.endsWith('/authsign') !== withToken)
    throw usageError(
      'addresses of an external ca that end in /authsign go with --external-ca-auth-key-file, and no others do',
    )
  return url
}

function readCfsslAuthKeyFlag(given: ParsedArguments): RequestAuthenticator | undefined {
  const hex = readOneLineSecretFileOption(given, 'external-ca-auth-key-file')?.trim()
  if (hex === undefined) return undefined
  if (!/^(?:[0-9a-fA-F]{2}){16,64}$/.test(hex))
    throw usageError('--external-ca-auth-key-file names a file with 16 to 64 bytes in hexadecimal and nothing else')
  return hmacAuthenticator(Uint8Array.from(Buffer.from(hex, 'hex')))
}

function readClientIdentityFlags(given: ParsedArguments): ClientIdentity | undefined {
  const certificateChain = readPemOption(given, 'external-ca-client-cert', 'certificate')
  const privateKey = readPrivateKeyOption(given, 'external-ca-client-key')
  if (certificateChain === null && privateKey === null) return undefined
  if (certificateChain === null || privateKey === null)
    throw usageError('--external-ca-client-cert and --external-ca-client-key go together')
  return { certificateChain, privateKey }
}

/**
 * Parses the options for an external CA. Returns null if the cluster uses no external CA.
 *
 * @throws ClusterError `USAGE`; also `EXTERNAL_CA_URL_INVALID` for an address.
 */
export function readExternalCaFlags(given: ParsedArguments): ExternalCaSettings | null {
  const text = readStringOption(given, 'external-ca')
  if (text === undefined) {
    const stray = EXTERNAL_CA_FLAG_NAMES.find((option) => readStringOption(given, option) !== undefined)
    if (stray === undefined) return null
    throw usageError(`--${stray} goes with --external-ca https://HOST:PORT[,...]`)
  }
  const authenticator = readCfsslAuthKeyFlag(given)
  return {
    urls: text.split(',').map((url) => parseCfsslUrlFlag(url, authenticator !== undefined)),
    root: readPemOption(given, 'external-ca-root', 'root certificate') ?? undefined,
    serverRoots: readPemOption(given, 'external-ca-server-root', 'root certificate') ?? undefined,
    client: readClientIdentityFlags(given),
    authenticator,
    forNextRoot: given.options[EXTERNAL_CA_FOR_NEXT_ROOT_FLAG] === true,
  }
}
