// Builds the signed entries, called targets, that describe a zone and its sealed values. It also finds the target
// of a zone in a publication.
//
// A sealed value is a secret that is encrypted to the key of a zone. The zone's target holds an encrypted copy of that
// key for each reader. A secret has up to three files: `current`, `next` during a rotation, and `former` for a
// rollback.
//
// Each target has a length, a digest, and our own fields in `custom`. A secret has those of its current file. A zone
// has no file, so `factsOf` computes them from its `custom`.

import { customOf } from '../../admit/statement.ts'
import { TrustError } from '../../errors.ts'
import {
  findZone,
  type SignedSecret,
  type SignedZone,
  secretTargetName,
  zoneTargetName,
} from '../../sealed/sealed-targets.ts'
import type { Publication } from '../publications/publication.ts'
import { factsOf } from '../publisher/work-to-sign.ts'
import type { ZoneFiles } from './zone-files.ts'

/** The new content of a zone's target, or of a sealed value's target. */
export type TargetChange = readonly [name: string, target: object]

/**
 * Publishes the changes that `plan` returns. Without changes, only the timestamp is renewed.
 *
 * @param name - The secret whose files change. Without it, all files of the zone may change.
 */
export type PublishChanges = (
  zone: string,
  name: string | undefined,
  plan: (published: Publication, files: ZoneFiles) => Promise<readonly TargetChange[]> | readonly TargetChange[],
) => Promise<void>

export function toZoneTarget(zone: string, { readers, ...content }: SignedZone): TargetChange {
  const custom = customOf({ kind: 'zone', ...content, readers: Object.fromEntries(readers) })
  return [zoneTargetName(zone), { custom, ...factsOf(custom) }]
}

export function toSecretTarget(
  zone: string,
  name: string,
  { current, exposed, ...others }: SignedSecret,
): TargetChange {
  // `exposed` lists the files that a removed reader could decrypt. It keeps only those that the secret still has.
  const digests = [current, others.next, others.former].map((file) => file?.sha256)
  const custom = customOf({ kind: 'sealed', ...others, exposed: exposed.filter((one) => digests.includes(one)) })
  return [secretTargetName(zone, name), { custom, length: current.length, hashes: { sha256: current.sha256 } }]
}

export function requireZone({ top }: Publication, zone: string): SignedZone {
  const signed = findZone(top.metadata, zone)
  if (signed !== null) return signed
  throw new TrustError(
    'ZONE_UNKNOWN',
    `the zone ${zone} has no key; call publisher.createZone({ zone: ${JSON.stringify(zone)}, rescue })`,
  )
}
