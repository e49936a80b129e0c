import { realpathSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import { warnOnce } from '@leastwise/contract'
import type { NodeSettings } from '../settings/node-settings.ts'

/** Returns one text for all spellings of a place. A link is resolved at each comparison, because a deploy may move it. */
function toCanonicalPlace(place: string | null): string | null {
  if (place === null) return null
  try {
    return isAbsolute(place) ? realpathSync(place) : new URL(place).href.replace(/\/+$/, '')
  } catch {
    return place
  }
}

/**
 * Whether this process reads its signatures from the same place as the process that holds the session. The other
 * options of trust are in the name of the protocol.
 *
 * @param ofHolder - Null for the managers. Undefined from release 0.6, which only gets a warning: during an upgrade, new
 * processes have to start beside the running ones.
 */
export function hasSameTrustSource(
  { directory, readerKey, trustSource }: NodeSettings,
  ofHolder: string | null | undefined,
): boolean {
  if (ofHolder !== undefined) return toCanonicalPlace(ofHolder) === toCanonicalPlace(trustSource ?? null)
  if (readerKey !== undefined)
    warnOnce(
      'LEASTWISE_OLDER_PROCESS',
      `a process of an older release holds the node in ${directory}. It uses its own trust source, and does not check sealed values again for this process; restart it`,
    )
  return true
}
