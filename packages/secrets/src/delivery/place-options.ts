// The rules for the options of `place`, which each mount and `deliver` take.

import { BOOLEAN, having, optional, type Rule, type Rules } from '@leastwise/base'
import type { PlaceOptions } from '../ports.ts'

export const ABORT_SIGNAL: Rule = having('throwIfAborted', 'an AbortSignal')

export const PLACE_OPTIONS: Rules<PlaceOptions> = {
  signal: ABORT_SIGNAL,
  exchangeable: optional(BOOLEAN),
  replace: optional(BOOLEAN),
}
