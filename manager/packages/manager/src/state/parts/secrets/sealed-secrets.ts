import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import type { RadiusStep } from '@leastwise/contract'
import { type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { listSecrets, type SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { StatePart } from '../../state-part.ts'
import { say, withWhy } from '../../wording/wording.ts'
import { findSecretsExposedToNode, type SecretDeliveries } from './secret-exposure.ts'

/**
 * The ids of the secrets whose values are sealed. A secret is marked in the log entry that creates it, and stays
 * sealed. The mark is an event of its own.
 */
export type SealedSecretIds = ImmutableMap<string>

export interface SecretSealed {
  readonly type: 'secret-sealed'
  readonly secretId: string
}

export const isSealedSecret = ({ sealed }: { readonly sealed: SealedSecretIds }, secretId: string): boolean =>
  lookUpEntry(sealed, secretId) !== null

export const withoutSealedSecret = (sealed: SealedSecretIds, secretId: string): SealedSecretIds =>
  isSealedSecret({ sealed }, secretId) ? withoutEntry(sealed, secretId) : sealed

const sealFlagsOf = ({ zones }: Pick<SecretSummary, 'zones'>): readonly string[] => [
  ...['--trust', 'DIR'],
  ...['--zone', zones?.[0] ?? 'ZONE'],
]

/** Returns the steps for sealed secrets after a break-in. A manager does not know which nodes have a reader key. */
function* listBreakInSteps(
  sealed: SealedSecretIds,
  cluster: SecretDeliveries & { readonly membership: Membership },
  { nodeId, isManager }: { readonly nodeId: string; readonly isManager: boolean },
): Generator<RadiusStep> {
  const secrets = listSecrets(cluster.secrets).filter(({ id }) => isSealedSecret({ sealed }, id))
  const reached = findSecretsExposedToNode(cluster, nodeId)
  const node = nodeOf(cluster.membership, nodeId)
  const hadSealedValue = secrets.some(({ id }) => reached.has(id))
  const readerZones = new Set<string>()
  for (const { id, name, zones } of secrets) {
    // The zone of a removed node is not known any more.
    const isInZone = node === null || zones === undefined || zones.includes(node.zone ?? '')
    if (isInZone && (!isManager || hadSealedValue)) {
      const why = say`it is sealed, and ${reached.get(id) ?? say`a reader key on the node opens it`}`
      readerZones.add(node?.zone ?? zones?.[0] ?? 'ZONE')
      yield withWhy({ kind: 'secret', id: name, command: ['secret', 'seal', name, ...sealFlagsOf({ zones })] }, why)
    } else if (isManager)
      yield { kind: 'secret', id: name, why: 'it is sealed, so a manager cannot read it', command: [], done: true }
  }
  for (const zone of readerZones)
    yield {
      kind: 'reader-key',
      id: zone,
      why: 'a reader key on the node opens each sealed value of its zone, also later ones',
      command: ['trust', 'reader', 'rm', 'DIR', zone, 'READER'],
    }
}

/** The size of a mark in a snapshot is counted in the overhead of its secret. */
export const sealedStatePart: StatePart<
  SealedSecretIds,
  SecretSealed,
  SecretSealed,
  SecretDeliveries & { readonly membership: Membership }
> = {
  initial: emptyImmutableMap(),
  decide: (_sealed, { type, secretId }) => [{ type, secretId }],
  evolve: (sealed, { secretId }) => withEntry(sealed, secretId, secretId),

  *history(sealed) {
    for (const secretId of valuesOfMap(sealed)) yield { type: 'secret-sealed', secretId }
  },

  *readers(_sealed, { isSealed }) {
    if (isSealed)
      yield {
        kind: 'operator',
        id: 'with the zone key',
        why: 'it is sealed, and the zone key or the rescue key opens it',
      }
  },

  incidents: {
    *breakIn(sealed, { cluster, ...breakIn }) {
      if (sealed.size > 0) for (const step of listBreakInSteps(sealed, cluster, breakIn)) yield { step }
    },
    *restore(sealed) {
      const why = 'Nodes refuse the former values of sealed secrets. Send the signed ones for each zone'
      const command = ['secret', 'seal', '--again', ...sealFlagsOf({})]
      if (sealed.size > 0) yield { step: { kind: 'secret', id: 'sealed', why, command } }
    },
    retirement: { unaffected: 'A manager cannot read a sealed value.' },
  },

  kinds: { 'secret-sealed': { effect: 'gives' } },
}
