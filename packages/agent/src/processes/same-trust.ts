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
 * Whether the process that holds the session reads its signatures from the place that this process has asked for. A
 * process that names no source accepts each one. The other options of trust are in the name of the protocol.
 *
 * @param ofHolder - Null for the managers. Undefined from release 0.6, which only gets a warning: during an upgrade, new
 * processes have to start beside the running ones.
 */
export function acceptsTrustSource(
  { directory, readerKey, trustSource }: NodeSettings,
  ofHolder: string | null | undefined,
): boolean {
  if (ofHolder !== undefined)
    return trustSource === undefined || toCanonicalPlace(ofHolder) === toCanonicalPlace(trustSource)
  if (readerKey !== undefined)
    warnOnce(
      'LEASTWISE_OLDER_PROCESS',
      `a process of an older release holds the node in ${directory}. It uses its own trust source, and does not check sealed values again for this process; restart it`,
    )
  return true
}

/**
 * Returns the settings with which a process takes over the session. A process without a source keeps that of the last
 * holder, because other processes of the node may have asked for it.
 */
export function inheritTrustSource(settings: NodeSettings, ofHolder: string | null | undefined): NodeSettings {
  const { trustSource, trustWithSource } = settings
  if (trustSource !== undefined || trustWithSource === undefined || typeof ofHolder !== 'string') return settings
  return { ...settings, trustSource: ofHolder, trust: trustWithSource(ofHolder) }
}

/** Tells a running process that it waits, because the node's new holder does not use its source. */
export function warnOfOtherTrustSource({ directory }: NodeSettings): void {
  warnOnce(
    'LEASTWISE_TRUST_SOURCE',
    `a process without this --trust-source has taken the node in ${directory}. This process gets no changes until that one ends; give all processes the same --trust-source`,
  )
}
