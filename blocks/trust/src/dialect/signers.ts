import { TrustError } from '../errors.ts'
import { countIn, namesIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import { MAX_ROLE_KEYS } from '../limits.ts'
import type { Signers } from '../metadata.ts'
import type { PublicKey } from '../ports.ts'

/** Reads a role's `{ keyids, threshold }`, and looks up its keys. Ids that are not in `keys` are left out. */
export function readSigners(role: JsonObject, keys: ReadonlyMap<string, PublicKey>): Signers {
  const ids = namesIn(role, 'keyids')
  if (ids.length > MAX_ROLE_KEYS) throw new TrustError('METADATA_MALFORMED', `a role has over ${MAX_ROLE_KEYS} keys`)
  const known = ids.flatMap((id) => {
    const key = keys.get(id)
    return key === undefined ? [] : [[id, key] as const]
  })
  return { keys: new Map(known), threshold: countIn(role, 'threshold', 1) }
}
