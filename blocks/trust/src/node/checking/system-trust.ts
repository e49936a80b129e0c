import { optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { MetadataSource } from '../../ports.ts'
import { TRUST_PARTS, type TrustParts } from '../../verify/trust.ts'
import { fileMemory } from './file-memory.ts'
import { systemKeys } from './system-keys.ts'

/** Options of {@link systemTrust}. */
export interface SystemTrustOptions {
  /**
   * The file in which the node stores the trusted root and the verified metadata. Its directory must exist, and no
   * other user may write there.
   */
  readonly file: string
  readonly source: MetadataSource
  /** The format of the metadata: `tuf` by default, or `notary` for a Docker Notary server. */
  readonly dialect?: TrustParts['dialect']
}

const OPTIONS: Rules<SystemTrustOptions> = {
  file: { ...STRING, expected: 'a path' },
  source: optional(TRUST_PARTS.source),
  dialect: optional(TRUST_PARTS.dialect),
}

/**
 * Returns the options for `createTrust` and `openTrust`, with Node's cryptography, the system clock and a file for the
 * state. A node of a cluster can omit `source`, and then gets the metadata from its managers.
 */
export function systemTrust(options: SystemTrustOptions): TrustParts
export function systemTrust(options: Omit<SystemTrustOptions, 'source'>): Omit<TrustParts, 'source'>
export function systemTrust(options: Omit<SystemTrustOptions, 'source'>): Omit<TrustParts, 'source'> {
  const { file, dialect = 'tuf', ...source } = readOptions('systemTrust', options, OPTIONS)
  return { dialect, digest: systemDigest, keys: systemKeys, memory: fileMemory(file), now: Date.now, ...source }
}
