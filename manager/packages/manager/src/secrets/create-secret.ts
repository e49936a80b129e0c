import { isDeepStrictEqual } from 'node:util'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  ClusterError,
  errorCodeOf,
  type NewSecret,
  type OperationHandlerInput,
  type SealedChange,
} from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import { secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { checkReach, type Reach, reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import { createId } from '@leastwise/tokens/id.ts'
import type { ManagerComponents } from '../ports/components.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { isSealedSecret } from '../state/parts/secrets/sealed-secrets.ts'
import { secretHasValue } from '../state/secrets/secret-queries.ts'
import type { ExternalSources } from './sources/external-sources.ts'
import { buildSourceLabels, toExternalSecret } from './sources/sourced-secrets.ts'

interface CreateSecretDependencies extends Pick<ManagerComponents, 'eraser' | 'now' | 'store'> {
  readonly sources: Pick<ExternalSources, 'takeForSecret'>
}

/** The secret that a request has created, or the identical secret that already existed. */
export interface CreatedSecret {
  readonly id: string
  /**
   * True if the new secret has inherited zone or service restrictions from the replaced secret, in addition to the
   * requested restrictions.
   */
  readonly keptLimits: boolean
}

type CreateSecretRequest = OperationHandlerInput<Omit<NewSecret, 'sealed'> & SealedChange>

const EMPTY_VALUE = new Uint8Array(0)

/** Returns a flat list of names. Each given string may hold several names, separated by commas. */
const splitNameLists = (given: string | readonly string[] | undefined): readonly string[] | undefined =>
  given === undefined ? undefined : String(given).split(',')

/** The zones and services that a request names. */
export const parseRequestedRestrictions = ({ zone, service }: Pick<NewSecret, 'service' | 'zone'>): Reach =>
  reachOf({ zones: splitNameLists(zone)?.map(parseZone), services: splitNameLists(service) })

/** Returns the existing secret if it matches the request exactly; otherwise null. */
function findIdenticalSecret(
  { secrets, sealed }: ClusterState,
  { name, value = EMPTY_VALUE, from, labels = {}, replace = false, isSealed = false }: CreateSecretRequest,
  reach: Reach,
): CreatedSecret | null {
  const there = secretByName(secrets, name)
  if (there?.name !== name) return null
  const { lease = null, failure = null } = toExternalSecret(there) ?? {}
  const expected = from === undefined ? labels : buildSourceLabels(labels, { from, lease, failure, taskId: null })
  const isSame =
    isSealedSecret({ sealed }, there.id) === isSealed &&
    isDeepStrictEqual(reachOf(there), { ...(replace ? reachOf(there) : {}), ...checkReach(reach) }) &&
    isDeepStrictEqual(there.labels, expected) &&
    (from !== undefined || secretHasValue(secrets, there.id, value))
  return isSame ? { id: there.id, keptLimits: false } : null
}

async function commitNewSecret(
  { store, eraser, sources, now }: CreateSecretDependencies,
  { name, value = EMPTY_VALUE, from, labels = {}, replace = false, isSealed = false }: CreateSecretRequest,
  given: Reach,
): Promise<CreatedSecret> {
  if (from !== undefined && (value.length > 0 || isSealed))
    throw new ClusterError('USAGE', 'a secret has a value or a source; leave one of them out')
  const id = createId(systemRandom)
  let reach = given
  const taken = await sources.takeForSecret(from ?? null, labels)
  const content = taken.values[0] ?? { value, labels }
  const made = store.commit(({ secrets, sealed }) => {
    const before = replace ? secretByName(secrets, name) : null
    if (before !== null && !isSealed && isSealedSecret({ sealed }, before.id))
      throw new ClusterError(
        'SECRET_SEALED',
        'the secret is sealed, and managers could read a plain value in its place; use secret seal, or remove the secret first',
      )
    // A zone or service restriction that the request omits is kept. A new value must not reach more tasks than the old
    // one by mistake.
    reach = { ...reachOf(before ?? {}), ...given }
    return [
      ...(before === null
        ? []
        : [{ part: 'secrets', command: { type: 'remove', id: before.id }, now: now() } as const]),
      {
        part: 'secrets',
        command: { type: 'create', id, name, value: content.value, labels: content.labels, ...reach, now: now() },
      },
      ...(isSealed ? [{ part: 'sealed', command: { type: 'secret-sealed', secretId: id } } as const] : []),
    ]
  })
  await taken.settle(made)
  if (replace) await eraser.eraseSoon()
  return { id, keptLimits: Object.keys(reach).length > Object.keys(given).length }
}

/** Creates a secret. With `keepsSame`, an existing secret that matches the request exactly is left unchanged. */
export async function createSecretOrReuseIdentical(
  parts: CreateSecretDependencies,
  { keepsSame = false, ...request }: CreateSecretRequest & { readonly keepsSame?: boolean },
): Promise<CreatedSecret> {
  const reach = parseRequestedRestrictions(request)
  const find = (): CreatedSecret | null => (keepsSame ? findIdenticalSecret(parts.store.state(), request, reach) : null)
  try {
    if (find() !== null) await parts.store.fence?.()
    return find() ?? (await commitNewSecret(parts, request, reach))
  } catch (error) {
    if (!keepsSame || errorCodeOf(error) !== 'SECRET_EXISTS') throw error
    // The log is read, because another program may have just created the same secret, for example if both programs
    // started together.
    await parts.store.upToDate()
    const same = find()
    if (same === null) throw error
    return same
  }
}
