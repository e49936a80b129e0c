import { type TokenCommand, type TokenEvent, type TokenRegistry, tokenRegistry } from '@leastwise/tokens'
import type { StatePart } from '../state-part.ts'
import { requiredEventGenerationOfJoin } from './absences.ts'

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

/** The hashes of join tokens, and their uses. */
export const tokensStatePart: StatePart<TokenRegistry, RetireTokensCommand | TokenCommand, TokenEvent> = {
  ...tokenRegistry,
  decide: (registry, command) =>
    command.type === 'retire' ? decideTokenRetirement(registry, command) : tokenRegistry.decide(registry, command),
  // This state part yields no events for a snapshot. A snapshot stores the whole token registry in the event
  // `tokens-kept`.
  history: () => [],
  kinds: {
    'token-minted': { effect: 'gives', generation: requiredEventGenerationOfJoin },
    'token-redeemed': { effect: 'takes', generation: 1 },
    'token-revoked': { effect: 'takes', generation: 1 },
    'tokens-retired': { effect: 'takes', generation: 1 },
    'tokens-pruned': { effect: 'gives', generation: 1 },
  },
}
