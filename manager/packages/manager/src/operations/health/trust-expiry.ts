import type { Condition } from '@leastwise/contract'
import { decodePublication } from '@leastwise/operator/publication-form'
import { readMetadataFile } from '../../state/metadata-directory.ts'
import type { StoredPublication } from '../../state/parts/publication.ts'

const DAY_MS = 24 * 60 * 60 * 1000
/** How long before its expiry a role that people sign has a condition. `trust status` warns from the same day. */
const WARNING_MS = 30 * DAY_MS
const DEFAULT_FRESH_MS = 14 * DAY_MS
/** The timestamp has a condition during this part of its lifetime. */
const WARNING_PART_OF_LIFETIME = 1 / 3

/** The members that matter here. The manager does not verify the files, and only warns. */
interface SignedPart {
  readonly expires?: string
  readonly meta?: Readonly<Record<string, { readonly version?: number } | null>>
  readonly targets?: object
  readonly 'x-leastwise-fresh-ms'?: number
}

type ReadFile = (name: string) => Uint8Array | null

const numberOr = (value: unknown, other: number): number => (typeof value === 'number' ? value : other)

function readSignedPart(file: Uint8Array | null): SignedPart {
  try {
    return Object(
      (JSON.parse(Buffer.from(file ?? []).toString()) as { readonly signed?: unknown }).signed,
    ) as SignedPart
  } catch {
    return {}
  }
}

/** Returns a condition for each role, with the time at which it begins. The role that expires first comes first. */
function listExpiries(read: ReadFile): readonly Condition[] {
  const namedBy = ({ meta }: SignedPart): readonly (readonly [role: string, part: SignedPart])[] =>
    Object.entries(meta ?? {}).map(([name, facts]) => {
      const role = name.replace(/\.json$/, '')
      return [
        role,
        readSignedPart(read(`${numberOr(facts?.version, 0)}.${encodeURIComponent(Buffer.from(role).toString())}.json`)),
      ]
    })
  const timestamp = readSignedPart(read('timestamp.json'))
  // A delegated role without work stops nothing when it expires. The snapshot expires with the timestamp.
  const lists = namedBy(timestamp)
    .flatMap(([, snapshot]) => namedBy(snapshot))
    .filter(([, { targets }]) => Object.keys(targets ?? {}).length > 0)
  const timestampWarningMs = numberOr(timestamp['x-leastwise-fresh-ms'], DEFAULT_FRESH_MS) * WARNING_PART_OF_LIFETIME
  return [['timestamp', timestamp] as const, ['root', readSignedPart(read('root.json'))] as const, ...lists]
    .flatMap(([role, { expires }]) => {
      const expiresAt = typeof expires === 'string' ? Date.parse(expires) : Number.NaN
      const since = Math.round(expiresAt - Math.min(WARNING_MS, role === 'timestamp' ? timestampWarningMs : Infinity))
      return Number.isNaN(since) ? [] : [{ kind: 'trust-expiring', role, expiresAt, since } as const]
    })
    .sort((one, other) => one.expiresAt - other.expiresAt)
}

/**
 * Returns a function that finds the condition `trust-expiring` of the metadata that a manager serves. The condition may
 * begin in the future.
 *
 * @param directory - The option `trustPublic`.
 */
export function createTrustExpiryFinder(
  directory: string | undefined,
): (stored: StoredPublication, now: number) => readonly Condition[] {
  let known: { readonly key: string; readonly all: readonly Condition[] } | null = null
  const openFiles = (stored: StoredPublication): ReadFile => {
    if (directory !== undefined) return (name) => readMetadataFile(directory, name)
    const files = stored === null ? null : decodePublication(stored)
    return (name) => files?.get(name) ?? null
  }
  const textOf = (name: string): string => Buffer.from(openFiles(null)(name) ?? []).toString()
  return (stored, now) => {
    const key = directory === undefined ? (stored ?? '') : textOf('timestamp.json') + textOf('root.json')
    if (known?.key !== key) known = { key, all: listExpiries(openFiles(stored)) }
    const first = known.all.find(({ since }) => since <= now) ?? known.all.toSorted((a, b) => a.since - b.since)[0]
    return first === undefined ? [] : [first]
  }
}
