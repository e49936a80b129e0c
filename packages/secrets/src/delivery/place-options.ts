// The rules for the options of the calls of each mount and reader, and of `deliver`.

import { BOOLEAN, having, optional, type Rule, type Rules } from '@leastwise/base'
import type { PlaceOptions } from '../ports.ts'

export const ABORT_SIGNAL: Rule = having('throwIfAborted', 'an AbortSignal')

export const SIGNAL_OPTIONS: Rules<{ readonly signal: AbortSignal }> = { signal: ABORT_SIGNAL }

export const PLACE_OPTIONS: Rules<PlaceOptions> = {
  signal: ABORT_SIGNAL,
  exchangeable: optional(BOOLEAN),
  replace: optional(BOOLEAN),
}
