import {
  ClusterError,
  createToken,
  listTokens,
  MAX_REMOVE_AFTER_MS,
  MIN_REMOVE_AFTER_MS,
  type NewToken,
  type NewTokenAnswer,
  parseNodeLabels,
  revokeToken,
  rotateToken,
} from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import { joinBundlesOf } from '@leastwise/membership/rotation/bundles.ts'
import { listTokens as tokensIn } from '@leastwise/tokens/registry/state.ts'
import { prepareJoinToken } from '../../nodes/create-token.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { createdByFieldOf } from '../../state/parts/identity/makers.ts'
import { buildSetLabelsCommand, labelsFieldOf } from '../../state/parts/labels.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerUnpagedList } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'
import { planMakerRecord } from '../rights/made-credentials.ts'

function checkTemporaryTokenOptions(role: NewToken['role'], removeAfterMs: number): void {
  if (role === 'manager')
    throw new ClusterError('USAGE', 'only workers can be temporary; leave out the time away for a manager')
  if (removeAfterMs < MIN_REMOVE_AFTER_MS || removeAfterMs > MAX_REMOVE_AFTER_MS)
    throw new ClusterError('USAGE', 'a node is removed after 1 minute to 366 days away; choose a time in this range')
}

export function createTokenHandlers({ store, now }: OperationContext): readonly OperationHandler[] {
  const make = async (
    { role, lifetimeMs, uses, zone, removeAfterMs, labels: given }: NewToken,
    overlapMs: number | null,
  ): Promise<NewTokenAnswer> => {
    const labels = parseNodeLabels(given)
    const limit = zone === undefined ? {} : { zone: parseZone(zone) }
    // A manager controls all zones, so it cannot belong to one zone.
    if (zone !== undefined && role === 'manager')
      throw new ClusterError('USAGE', 'a zone is for workers; leave it out for a manager')
    if (removeAfterMs !== undefined) checkTemporaryTokenOptions(role, removeAfterMs)
    const temporary = removeAfterMs === undefined ? {} : { removeAfterMs }
    const bundle = new TextEncoder().encode(joinBundlesOf(requireFoundedAuthority(store.state()), now())[0])
    const request = { role, ttlMs: lifetimeMs ?? null, maxUses: uses ?? null, overlapMs, ...limit, ...temporary }
    const { order, answer } = prepareJoinToken(bundle, request, now())
    const recordMaker = planMakerRecord(store.caller, 'token', answer.id)
    const { managers } = await store.commit((state) => [
      order,
      buildSetLabelsCommand('tokens', answer.id, labels),
      ...recordMaker(state),
      // A token for temporary nodes also records the current time in the log, as the first trusted time. The evictions
      // of temporary nodes expire according to that trusted time. See `removeExpiredEntries`.
      ...(removeAfterMs === undefined
        ? []
        : [{ part: 'absences', command: { type: 'note-time', past: now() } } as const]),
    ])
    return {
      ...answer,
      ...(labels && { labels: { ...labels } }),
      managers: [...managers.values()].map(({ address }) => address).filter((address) => address !== ''),
    }
  }
  return [
    defineHandler(createToken, async (token) => await make(token, null)),
    defineHandler(rotateToken, async (token) => await make(token, token.overlapMs ?? 0)),
    defineHandler(listTokens, (input) => {
      const { tokens, labels, makers } = store.state()
      return answerUnpagedList(
        input,
        tokensIn(tokens, now()).map((token) => ({
          ...token,
          ...labelsFieldOf(labels, 'tokens', token.id),
          ...createdByFieldOf(makers, 'token', token.id),
        })),
      )
    }),
    defineHandler(revokeToken, async ({ id }) => {
      await store.commit(() => [{ part: 'tokens', command: { type: 'revoke', id, now: now() } }])
      return { id }
    }),
  ]
}
