import { isDeepStrictEqual } from 'node:util'
import { parseZone } from '@leastwise/identity'
import { checkReach, type Reach, reachOf, secretByName, secretHasValue } from '@leastwise/secrets'
import { createId } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import type { Received } from '../../contract/operation.ts'
import type { NewSecret } from '../../contract/operations/secrets.ts'
import { ClusterError, codeOf } from '../../errors.ts'
import type { ManagerParts } from '../ports/parts.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { Outside } from './sources/outside.ts'
import { labelsFrom, sourcedSecret } from './sources/sourced-secrets.ts'

interface Parts extends Pick<ManagerParts, 'eraser' | 'now' | 'store'> {
  readonly outside: Pick<Outside, 'takeForSecret'>
}

/** The secret that a request has made or found. */
export interface CreatedSecret {
  readonly id: string
  /**
   * True if the secret has kept zone or service restrictions of the secret that it replaced, in addition to the
   * requested ones.
   */
  readonly keptLimits: boolean
}

type Request = Received<NewSecret>

const NO_VALUE = new Uint8Array(0)

/** Returns a flat list of names. Each given string may hold several names, separated by commas. */
const namesIn = (given: string | readonly string[] | undefined): readonly string[] | undefined =>
  given === undefined ? undefined : String(given).split(',')

/** The zones and services that a request names. */
export const requestedReach = ({ zone, service }: Pick<NewSecret, 'service' | 'zone'>): Reach =>
  reachOf({ zones: namesIn(zone)?.map(parseZone), services: namesIn(service) })

/** Returns the secret if it exists exactly as requested. */
function findSame(
  { secrets }: ClusterState,
  { name, value = NO_VALUE, from, labels = {}, replace = false }: Request,
  reach: Reach,
): CreatedSecret | null {
  const there = secretByName(secrets, name)
  if (there?.name !== name) return null
  const { lease = null, failure = null } = sourcedSecret(there) ?? {}
  const expected = from === undefined ? labels : labelsFrom(labels, { from, lease, failure, taskId: null })
  const isSame =
    isDeepStrictEqual(reachOf(there), { ...(replace ? reachOf(there) : {}), ...checkReach(reach) }) &&
    isDeepStrictEqual(there.labels, expected) &&
    (from !== undefined || secretHasValue(secrets, there.id, value))
  return isSame ? { id: there.id, keptLimits: false } : null
}

async function create(
  { store, eraser, outside, now }: Parts,
  { name, value = NO_VALUE, from, labels = {}, replace = false }: Request,
  given: Reach,
): Promise<CreatedSecret> {
  if (from !== undefined && value.length > 0)
    throw new ClusterError('USAGE', 'a secret has a value or a source; leave one of them out')
  const id = createId(systemRandom)
  let reach = given
  const taken = await outside.takeForSecret(from ?? null, labels)
  const content = taken.values[0] ?? { value, labels }
  const made = store.commit(({ secrets }) => {
    const before = replace ? secretByName(secrets, name) : null
    // A zone or service restriction that the request omits is kept. A new value must not reach more tasks than the old
    // one by mistake.
    reach = { ...reachOf(before ?? {}), ...given }
    return [
      ...(before === null ? [] : [{ part: 'secrets', command: { type: 'remove', id: before.id } } as const]),
      {
        part: 'secrets',
        command: { type: 'create', id, name, value: content.value, labels: content.labels, ...reach, now: now() },
      },
    ]
  })
  await taken.settle(made)
  if (replace) await eraser.eraseSoon()
  return { id, keptLimits: Object.keys(reach).length > Object.keys(given).length }
}

/** Creates a secret. With `keepsSame`, a secret that exists exactly as requested stays as it is. */
export async function createOrKeep(
  parts: Parts,
  { keepsSame = false, ...request }: Request & { readonly keepsSame?: boolean },
): Promise<CreatedSecret> {
  const reach = requestedReach(request)
  const find = (): CreatedSecret | null => (keepsSame ? findSame(parts.store.state(), request, reach) : null)
  try {
    return find() ?? (await create(parts, request, reach))
  } catch (error) {
    if (!keepsSame || codeOf(error) !== 'SECRET_EXISTS') throw error
    // Another program may have just created the same secret, for example if both programs started together.
    await parts.store.upToDate()
    const same = find()
    if (same === null) throw error
    return same
  }
}
