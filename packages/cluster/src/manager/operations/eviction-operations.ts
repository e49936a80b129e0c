import { createCrl, evictionsIn, listEvictions } from '@leastwise/identity'
import type { CrlAnswer, EvictionsAnswer } from '../../contract/answers.ts'
import { wholeNumberOrNull } from '../../contract/fields.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'
import { issuerInForce } from '../ca/root/root-at-hand.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { OperationContext } from './operation-context.ts'

/** One day. Users of the list fetch a new one every few hours. */
const CRL_LIFE_MS = 86_400_000
/** An older list gives no protection, and the dates in certificates end with the year 9999. */
const MAX_CRL_LIFE_MS = 3_650 * CRL_LIFE_MS
/** A reader whose clock is a little behind must not see a list from the future. */
const BACKDATE_MS = 300_000

/** Lists the evictions: for operators, and as a CRL for software that reads no other format. */
export function evictionOperations({ store, now, rootSigner }: OperationContext): Record<string, Operation> {
  let lastNumber = 0
  return {
    'node/evictions': (): EvictionsAnswer => {
      const { membership, evictions } = store.state()
      const certificates = [...evictionsIn(evictions)].flatMap((eviction) =>
        eviction.kind === 'node'
          ? []
          : [{ serial: eviction.serial, reason: eviction.reason, at: eviction.at, until: eviction.until }],
      )
      return {
        nodes: listEvictions(membership).map(({ nodeId, reason, at, until }) => ({ id: nodeId, reason, at, until })),
        certificates: certificates.sort((a, b) => a.at - b.at || (a.serial < b.serial ? -1 : 1)),
      }
    },
    'cluster/crl': async (request): Promise<CrlAnswer> => {
      const lifeMs = wholeNumberOrNull(request.body(), 'lifeMs') ?? CRL_LIFE_MS
      if (lifeMs === 0 || lifeMs > MAX_CRL_LIFE_MS)
        throw new ClusterError('USAGE', 'a list is good for a second to ten years')
      const state = store.state()
      const authority = await issuerInForce(
        foundedCluster(state),
        rootSigner,
        ', which makes its lists itself; node evictions says what belongs on them',
      )
      const [thisUpdate, nextUpdate] = [now() - BACKDATE_MS, now() + lifeMs]
      // Each list has its own number (RFC 5280 section 5.2.3), even within one millisecond and when nothing was evicted
      // in between.
      const number = Math.max(thisUpdate, lastNumber + 1)
      lastNumber = number
      const crl = await createCrl(authority, evictionsIn(state.evictions), { number, thisUpdate, nextUpdate })
      return { pem: crl.pem, number, entries: crl.entries, nextUpdate }
    },
  }
}
