import type { SecretReader } from '@leastwise/contract'
import type { SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import type { ExternalSecret } from '../../secrets/sources/sourced-secrets.ts'
import { STATE_PART_NAMES, typedStateParts } from '../../state/cluster-decider.ts'
import type { ClusterState, StatePartName, StatesByPart } from '../../state/cluster-state.ts'
import { granteesOf } from '../../state/parts/secrets/grant-book.ts'
import { isSealedSecret } from '../../state/parts/secrets/sealed-secrets.ts'
import type { ReachQuestion, SecretWithValue } from '../../state/secrets/reach.ts'
import { mention, say, verbatim, type Wording } from '../../state/wording/wording.ts'

/** Those who have the value come before those who could get it. */
const READER_RANKS: Readonly<Record<SecretReader['kind'], number>> = {
  manager: 0,
  task: 1,
  service: 2,
  node: 3,
  workers: 4,
  operator: 5,
  token: 6,
  'join-rule': 7,
  source: 8,
}

function listReadersOfPart<Part extends StatePartName>(
  part: Part,
  state: StatesByPart[Part],
  question: ReachQuestion<StatesByPart>,
): readonly SecretReader[] {
  const { readers } = typedStateParts[part]
  return typeof readers === 'function' ? [...readers(state, question)] : []
}

/**
 * Asks every state part who can read a secret.
 *
 * @param copies - The other secrets that get their value from the same source path.
 */
export function listSecretReaders(
  cluster: ClusterState,
  secret: SecretSummary,
  copies: readonly ExternalSecret[],
  now: number,
): readonly SecretReader[] {
  const describe = (one: SecretSummary, what: Wording, isForOneTask = false): SecretWithValue => ({
    ...{ id: one.id, labels: one.labels, ...reachOf(one), what, isForOneTask },
    grantees: granteesOf(cluster.grants, one.id),
  })
  const others = copies.map((copy) => {
    const what = say`the same value from the source ${verbatim(copy.from)}`
    return copy.taskId === null
      ? describe(copy, say`${what} (secret ${mention('secret', copy.name)})`)
      : describe(copy, what, true)
  })
  const secrets = [describe(secret, say`the secret`), ...others] as const
  const question = { cluster, now, secrets, isSealed: isSealedSecret(cluster, secret.id) }
  // Later parts are asked first, so that a zone's grant is listed before the tasks that the zone could get.
  return STATE_PART_NAMES.toReversed()
    .flatMap((part) => listReadersOfPart(part, cluster[part], question))
    .sort((a, b) => READER_RANKS[a.kind] - READER_RANKS[b.kind])
}
