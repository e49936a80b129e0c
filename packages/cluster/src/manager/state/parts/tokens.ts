import { type TokenCommand, type TokenEvent, type TokenRegistry, tokenRegistry } from '@leastwise/tokens'
import type { StatePart } from '../state-part.ts'
import { generationOfJoin } from './absences.ts'

/** The hashes of join tokens, and their uses. */
export const tokensPart: StatePart<TokenRegistry, TokenCommand, TokenEvent> = {
  ...tokenRegistry,
  // A snapshot stores this state as a whole, in the event `tokens-kept`.
  history: () => [],
  kinds: {
    'token-minted': { effect: 'gives', generation: generationOfJoin },
    'token-redeemed': { effect: 'takes', generation: 1 },
    'token-revoked': { effect: 'takes', generation: 1 },
    'tokens-retired': { effect: 'takes', generation: 1 },
    'tokens-pruned': { effect: 'gives', generation: 1 },
  },
}
