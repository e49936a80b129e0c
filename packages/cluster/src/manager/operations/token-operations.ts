import { joinBundlesOf, parseZone } from '@leastwise/identity'
import { listTokens as tokensIn } from '@leastwise/tokens'
import type { NewTokenAnswer } from '../../contract/answers.ts'
import { createToken, listTokens, type NewToken, revokeToken, rotateToken } from '../../contract/operations/tokens.ts'
import { ClusterError } from '../../errors.ts'
import { newToken } from '../nodes/tokens.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import { type Handler, handle } from './handler.ts'
import { wholeList } from './lists.ts'
import type { OperationContext } from './operation-context.ts'

export async function revoke({ store, now }: Pick<OperationContext, 'now' | 'store'>, id: string): Promise<void> {
  await store.commit(() => [{ part: 'tokens', command: { type: 'revoke', id, now: now() } }])
}

export function tokenOperations(context: OperationContext): readonly Handler[] {
  const { store, now } = context
  const make = async (
    { role, lifetimeMs, uses, zone }: NewToken,
    overlapMs: number | null,
  ): Promise<NewTokenAnswer> => {
    const limit = zone === undefined ? {} : { zone: parseZone(zone) }
    // A manager decides for every zone.
    if (zone !== undefined && role === 'manager')
      throw new ClusterError('USAGE', 'a zone is for workers; leave it out for a manager')
    const bundle = new TextEncoder().encode(joinBundlesOf(foundedCluster(store.state()), now())[0])
    const request = { role, ttlMs: lifetimeMs ?? null, maxUses: uses ?? null, overlapMs, ...limit }
    const { order, answer } = newToken(bundle, request, now())
    const { managers } = await store.commit(() => [order])
    return { ...answer, managers: [...managers.values()].map(({ address }) => address) }
  }
  return [
    handle(createToken, async (token) => await make(token, null)),
    handle(rotateToken, async (token) => await make(token, token.overlapMs ?? 0)),
    handle(listTokens, (input) => wholeList(input, tokensIn(store.state().tokens, now()))),
    handle(revokeToken, async ({ id }) => {
      await revoke(context, id)
      return { id }
    }),
  ]
}
