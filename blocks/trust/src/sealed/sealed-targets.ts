import { contentOf } from '../admit/statement.ts'
import { countIn, isObject, namesIn, objectIn, textIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import type { Target, Targets } from '../metadata.ts'

// Zones and sealed values are targets of the top role. A delegated role can sign neither.

/** The zone key, encrypted to one recipient. */
export interface ZoneKeyCopy {
  readonly recipient: string
  /** The encrypted zone key, as an ASCII-armored age file. */
  readonly key: string
}

/** The content of the target `zones/ZONE`. */
export interface SignedZone {
  /** The public key of the zone, as an age recipient. */
  readonly recipient: string
  readonly rescue: ZoneKeyCopy
  readonly readers: ReadonlyMap<string, ZoneKeyCopy>
  /** The name of the reader that was removed last, so that repeating its removal succeeds. */
  readonly removed?: string
}

/** The SHA-256 (hex) and the length of an age file. */
export type SealedFile = Pick<Target, 'length' | 'sha256'>

/** The content of the target `sealed/ZONE/NAME`. The target's own digest and length are those of `current`. */
export interface SignedSecret {
  readonly current: SealedFile
  /** The new value during a rotation. Nodes accept it in addition to `current`. */
  readonly next?: SealedFile
  /** The previous value, which is kept for a rollback. Nodes refuse it. */
  readonly former?: SealedFile
  /** The digests of the files whose values a removed key could read. */
  readonly exposed: readonly string[]
  /** The name as it was given, if it has capital letters. */
  readonly spelling?: string
  /** Present if the value is lost: the former zone key for which its files are still sealed, as an age recipient. */
  readonly sealedFor?: string
}

export const zoneTargetName = (zone: string): string => `zones/${zone}`

/** Returns the name of a sealed secret's target. It is in lower case, because the names of secrets ignore case. */
export const secretTargetName = (zone: string, name: string): string => `sealed/${zone}/${name.toLowerCase()}`

function contentOfKind(target: Target | undefined, kind: 'sealed' | 'zone'): JsonObject | null {
  const isOurs = target !== undefined && isObject(target.custom) && isObject(target.custom.get('leastwise'))
  const content = isOurs ? contentOf(target.custom) : null
  return content?.get('kind') === kind ? content : null
}

/** Whether a target describes a zone or a sealed value, and not work. */
export const isSealingTarget = (target: Target | undefined): boolean =>
  (contentOfKind(target, 'zone') ?? contentOfKind(target, 'sealed')) !== null

const readKeyCopy = (members: JsonObject): ZoneKeyCopy => ({
  recipient: textIn(members, 'recipient'),
  key: textIn(members, 'key'),
})

/**
 * Returns the signed keys of a zone, or `null` if there is no such zone.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
export function findZone({ targets }: Targets, zone: string): SignedZone | null {
  const content = contentOfKind(targets.get(zoneTargetName(zone)), 'zone')
  if (content === null) return null
  const readers = objectIn(content, 'readers')
  return {
    recipient: textIn(content, 'recipient'),
    rescue: readKeyCopy(objectIn(content, 'rescue')),
    readers: new Map([...readers.keys()].map((name) => [name, readKeyCopy(objectIn(readers, name))])),
    ...(content.has('removed') ? { removed: textIn(content, 'removed') } : {}),
  }
}

const readSealedFile = (members: JsonObject): SealedFile => ({
  sha256: textIn(members, 'sha256'),
  length: countIn(members, 'length', 1),
})

/**
 * Returns the signed digests of a sealed secret, or `null` if there is no such secret.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
export function findSecret({ targets }: Targets, zone: string, name: string): SignedSecret | null {
  const target = targets.get(secretTargetName(zone, name))
  const content = contentOfKind(target, 'sealed')
  if (target === undefined || content === null) return null
  return {
    current: { sha256: target.sha256, length: target.length },
    ...(content.has('next') ? { next: readSealedFile(objectIn(content, 'next')) } : {}),
    ...(content.has('former') ? { former: readSealedFile(objectIn(content, 'former')) } : {}),
    exposed: namesIn(content, 'exposed'),
    ...(content.has('spelling') ? { spelling: textIn(content, 'spelling') } : {}),
    ...(content.has('sealedFor') ? { sealedFor: textIn(content, 'sealedFor') } : {}),
  }
}

const namesBelow = ({ targets }: Targets, prefix: string): readonly string[] =>
  [...targets.keys()].flatMap((name) => (name.startsWith(prefix) ? name.slice(prefix.length) : [])).sort()

/** Returns the sealed secrets of a zone, sorted by name. */
export const secretsOfZone = (top: Targets, zone: string): ReadonlyMap<string, SignedSecret> =>
  new Map(
    namesBelow(top, secretTargetName(zone, '')).flatMap((name) => {
      const secret = findSecret(top, zone, name)
      return secret === null ? [] : [[name, secret] as const]
    }),
  )

/** The status of a zone with sealed secrets: the names of its reader keys and secrets. */
export interface ZoneFacts {
  readonly zone: string
  /** The names of its reader keys. */
  readonly readers: readonly string[]
  /** The names of its sealed secrets, in lower case. */
  readonly secrets: readonly string[]
  /** The secrets that have two valid values, because their rotation has not ended. */
  readonly rotating: readonly string[]
  /** The secrets whose current value a removed key could read. Change these values at their sources. */
  readonly exposed: readonly string[]
  /** The names with capital letters, as they were given. Absent if there are none. */
  readonly spellings?: readonly string[]
  /** The secrets that could not be sealed for a new zone key, and that nodes refuse. Absent if there are none. */
  readonly lost?: readonly string[]
}

export const listZones = (top: Targets): readonly ZoneFacts[] =>
  namesBelow(top, zoneTargetName('')).flatMap((zone) => {
    const signed = findZone(top, zone)
    if (signed === null) return []
    const secrets = [...secretsOfZone(top, zone)]
    const spellings = secrets.flatMap(([, { spelling }]) => spelling ?? [])
    const lost = secrets.flatMap(([name, { sealedFor }]) => (sealedFor === undefined ? [] : name))
    return {
      zone,
      readers: [...signed.readers.keys()].sort(),
      secrets: secrets.map(([name]) => name),
      rotating: secrets.flatMap(([name, { next }]) => (next === undefined ? [] : name)),
      exposed: secrets.flatMap(([name, { current, exposed }]) => (exposed.includes(current.sha256) ? name : [])),
      ...(spellings.length === 0 ? {} : { spellings }),
      ...(lost.length === 0 ? {} : { lost }),
    }
  })
