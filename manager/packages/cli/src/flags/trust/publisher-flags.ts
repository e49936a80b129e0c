import { ClusterError, parseDuration, toPublicError, warnOnce } from '@leastwise/contract'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { passphraseWrapper } from '@leastwise/raftlog/node/passphrase.ts'
import { checkRegistryLogins, findRegistryLogin } from '@leastwise/runner'
import { parseImage } from '@leastwise/trust'
import type { Credentials, PublisherOptions } from '@leastwise/trust/node'
import { type ParsedArguments, readStringOption } from '../command.ts'
import { readOneLineSecretFileOption } from '../file-flags.ts'

const MIN_FRESH_MS = 60_000
const MAX_FRESH_MS = 366 * 24 * 60 * 60_000

function readFreshFlag(given: ParsedArguments): Pick<PublisherOptions, 'freshMs'> {
  const text = readStringOption(given, 'fresh')
  if (text === undefined) return {}
  const freshMs = Math.round(parseDuration(text, '--fresh'))
  if (freshMs < MIN_FRESH_MS || freshMs > MAX_FRESH_MS)
    throw new ClusterError('USAGE', '--fresh takes a time from 1m to 366d')
  return { freshMs }
}

/** Returns the login for the registry of `--image`, from the file of `--registry-auth`. */
async function readCredentials(given: ParsedArguments): Promise<readonly Credentials[]> {
  const logins = readStringOption(given, 'registry-auth')
  if (logins === undefined) return []
  await checkRegistryLogins(logins)
  const [host] = parseImage(readStringOption(given, 'image') ?? '')?.name.split('/') ?? []
  if (host === undefined) return []
  // A public image needs no login, so an entry without a password is only worth a warning.
  const login = await findRegistryLogin(logins, host).catch((error: unknown) => {
    warnOnce('LEASTWISE_CONTAINER', toPublicError(error).message)
  })
  return login === undefined ? [] : [{ ...login, host }]
}

/** Reads the options of a publisher from the flags of a command. */
export async function readPublisherOptions(directory: string, given: ParsedArguments): Promise<PublisherOptions> {
  const passphrase = readOneLineSecretFileOption(given, 'passphrase-file')
  const options = { directory, credentials: await readCredentials(given), ...readFreshFlag(given) }
  if (passphrase === null) return { ...options, wrapper: clearWrapper }
  try {
    return { ...options, wrapper: passphraseWrapper(passphrase) }
  } catch {
    throw new ClusterError('USAGE', 'the passphrase must have 1 to 1024 bytes')
  }
}
