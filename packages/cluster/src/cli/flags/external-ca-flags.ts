import { type CfsslUrl, parseCfsslUrl, type RequestAuthenticator } from '@leastwise/identity'
import { type ClientIdentity, hmacAuthenticator } from '@leastwise/identity/node'
import { ClusterError } from '../../errors.ts'
import type { ExternalCaSettings } from '../../manager/ports/root-signer.ts'
import { type Given, textOf } from './command.ts'
import { namedPem, namedPrivateKey, namedSecretLine } from './file-flags.ts'

/** The flags of `leastwise manager` that configure an external CA. */
const externalCaOptions = [
  'external-ca',
  'external-ca-root',
  'external-ca-server-root',
  'external-ca-client-cert',
  'external-ca-client-key',
  'external-ca-auth-key-file',
] as const

/** The flag which says that the external CA has the key of the next root, not of the current one. */
const FOR_NEXT_ROOT = 'external-ca-for-next-root'

const usage = (message: string, options?: ErrorOptions): ClusterError => new ClusterError('USAGE', message, options)

/**
 * Parses the URL of a cfssl server. A URL without a path gets cfssl's default path, which is different for requests
 * with a token.
 */
function urlOf(text: string, withToken: boolean): CfsslUrl {
  const bare = /^https:\/\/[^/]+\/?$/.test(text)
  const endpoint = withToken ? 'authsign' : 'sign'
  const url = parseCfsslUrl(bare ? `${text.replace(/\/$/, '')}/api/v1/cfssl/${endpoint}` : text)
  if (url.endsWith('/authsign') !== withToken)
    throw usage(
      'addresses of an external ca that end in /authsign go with --external-ca-auth-key-file, and no others do',
    )
  return url
}

function authenticatorOf(given: Given): RequestAuthenticator | undefined {
  const hex = namedSecretLine(given, 'external-ca-auth-key-file')?.trim()
  if (hex === undefined) return undefined
  if (!/^(?:[0-9a-fA-F]{2}){16,64}$/.test(hex))
    throw usage('--external-ca-auth-key-file names a file with 16 to 64 bytes in hexadecimal and nothing else')
  return hmacAuthenticator(Uint8Array.from(Buffer.from(hex, 'hex')))
}

function clientOf(given: Given): ClientIdentity | undefined {
  const certificateChain = namedPem(given, 'external-ca-client-cert', 'certificate')
  const privateKey = namedPrivateKey(given, 'external-ca-client-key')
  if (certificateChain === null && privateKey === null) return undefined
  if (certificateChain === null || privateKey === null)
    throw usage('--external-ca-client-cert and --external-ca-client-key go together')
  return { certificateChain, privateKey }
}

/**
 * Parses the options for an external CA; null if the cluster holds its own key.
 *
 * @throws ClusterError `USAGE`; also `EXTERNAL_CA_URL_INVALID` for an address.
 */
export function externalCaSettings(given: Given): ExternalCaSettings | null {
  const text = textOf(given, 'external-ca')
  if (text === undefined) {
    const stray = externalCaOptions.find((option) => textOf(given, option) !== undefined)
    if (stray === undefined) return null
    throw usage(`--${stray} goes with --external-ca https://HOST:PORT[,...]`)
  }
  const authenticator = authenticatorOf(given)
  return {
    urls: text.split(',').map((url) => urlOf(url, authenticator !== undefined)),
    root: namedPem(given, 'external-ca-root', 'root certificate') ?? undefined,
    serverRoots: namedPem(given, 'external-ca-server-root', 'root certificate') ?? undefined,
    client: clientOf(given),
    authenticator,
    forNextRoot: given.options[FOR_NEXT_ROOT] === true,
  }
}
