import { type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { TokenEvent } from '@leastwise/tokens/registry/events.ts'
import { type TokenCommand, tokenRegistry } from '@leastwise/tokens/registry/registry.ts'
import { listTokens, type TokenRegistry } from '@leastwise/tokens/registry/state.ts'
import { describeReachOfNewWorker } from '../secrets/reach.ts'
import type { StatePart } from '../state-part.ts'
import { say, verbatim, type Wording, withWhy } from '../wording/wording.ts'

/** Makes all current join tokens expire at `endsAt`. A token that expires earlier is unchanged. */
export interface RetireTokensCommand {
  readonly type: 'retire'
  readonly now: number
  readonly endsAt: number
}

const decideTokenRetirement = (
  { tokens }: TokenRegistry,
  { now: at, endsAt }: RetireTokensCommand,
): readonly TokenEvent[] =>
  tokens.size === 0
    ? []
    : (['manager', 'worker'] as const).map((role) => ({ type: 'tokens-retired', role, at, endsAt }))

const listLiveTokens = (registry: TokenRegistry, now: number) =>
  listTokens(registry, now).filter(({ state }) => state === 'live')

/** The hashes of join tokens, and their uses. */
export const tokensStatePart: StatePart<
  TokenRegistry,
  RetireTokensCommand | TokenCommand,
  TokenEvent,
  { readonly membership: Membership }
> = {
  ...tokenRegistry,
  decide: (registry, command) =>
    command.type === 'retire' ? decideTokenRetirement(registry, command) : tokenRegistry.decide(registry, command),
  // This state part yields no events for a snapshot. A snapshot stores the whole token registry in the event
  // `tokens-kept`.
  history: () => [],
  *readers(registry, question) {
    for (const { id, role, zone } of question.isSealed ? [] : listLiveTokens(registry, question.now)) {
      const reach = role === 'manager' ? say`can join as a manager` : describeReachOfNewWorker(question, zone)
      if (reach !== null) yield withWhy({ kind: 'token', id }, say`its holder ${reach}`)
    }
  },
  incidents: {
    *breakIn(registry, { cluster, nodeId, isManager, now }) {
      for (const { id, role } of listLiveTokens(registry, now)) {
        const step = (why: Wording) => withWhy({ kind: 'token', id, command: ['token', 'revoke', id] }, why)
        if (isManager)
          yield {
            commands: [{ type: 'revoke', id, now }],
            step: step(say`the manager may have made it, to let in a ${verbatim(role)}`),
          }
        // Other machines may need this token, so the operator decides.
        else if (id === nodeOf(cluster.membership, nodeId)?.tokenId)
          yield { step: step(say`the node joined with it; a copy on the machine lets a thief join again`) }
      }
    },
    *restore(registry, { now }) {
      if (listLiveTokens(registry, now).length > 0)
        yield {
          step: {
            kind: 'token',
            id: 'all',
            why: 'Join tokens that were used up or revoked since are valid again. Revoke them',
            command: ['token', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'The log holds only hashes of tokens.' },
  },

  kinds: {
    'token-minted': { effect: 'gives' },
    'token-redeemed': { effect: 'takes' },
    'token-revoked': { effect: 'takes' },
    'tokens-retired': { effect: 'takes' },
    'tokens-pruned': { effect: 'gives' },
  },
}
