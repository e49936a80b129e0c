import { join, resolve } from 'node:path'
import { ClusterError, isFingerprint } from '@leastwise/contract'
import type { NodeTrust } from '@leastwise/peer/node-trust'
import type { MetadataSource } from '@leastwise/trust'
import { directorySource, httpSource, systemTrust } from '@leastwise/trust/node'
import { type ParsedArguments, readStringOption } from '../command.ts'
import { readOptionFile } from '../file-flags.ts'

const isUrl = (place: string): boolean => /^[a-z][a-z0-9+.-]*:\/\//i.test(place)

/** Returns the value of `--trust-source` in a form that does not depend on the working directory. */
export const locateTrustSource = (place: string): string => (isUrl(place) ? place : resolve(place))

export const openMetadataSource = (place: string, signal: AbortSignal): MetadataSource => {
  if (!isUrl(place)) return directorySource(resolve(place))
  if (/^https?:/i.test(place) && URL.canParse(place)) return httpSource(place, { signal })
  throw new ClusterError('USAGE', '--trust-source wants a directory, or a URL that begins with https:// or http://')
}

/**
 * Returns the content trust settings of the command line. Returns null if the command line does not require tasks to be
 * signed by operators.
 *
 * @param hasManagers - Whether the signed metadata can be fetched from the managers. `--trust-source` is then optional.
 * @param keyRoot - The root that the worker's reader key names. `--trust-root` is then optional.
 * @throws ClusterError `USAGE` if the options are incomplete.
 */
export function readTrustFlags(
  given: ParsedArguments,
  signal: AbortSignal,
  { hasManagers = false, keyRoot }: { readonly hasManagers?: boolean; readonly keyRoot?: string | undefined } = {},
): ((home: string) => NodeTrust) | null {
  const [named = '', place] = [readStringOption(given, 'trust-root'), readStringOption(given, 'trust-source')]
  const root = isFingerprint(named) ? named : (readOptionFile(given, 'trust-root') ?? keyRoot ?? null)
  const zone = readStringOption(given, 'trust-zone')
  if (root === null && place === undefined && zone === undefined) return null
  // An empty value is refused, because it usually comes from a shell variable that is not set.
  if (root === null || (place === undefined && !hasManagers) || place === '' || zone === '')
    throw new ClusterError('USAGE', 'give --trust-root FILE and --trust-source PLACE together')
  const from = place === undefined ? {} : { source: openMetadataSource(place, signal) }
  return (home) => ({
    root,
    ...systemTrust({ file: join(home, 'trust.json'), ...from }),
    ...(zone === undefined ? {} : { zone }),
  })
}
