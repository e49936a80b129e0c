import type { Warning } from '@leastwise/contract'

const MAX_ITEMS_LISTED_PER_WARNING = 3

/** Returns one warning about these items, or none if there are no items. */
export function createWarningIfAny(kind: Warning['kind'], all: readonly string[], at?: number): readonly Warning[] {
  if (all.length === 0) return []
  return [
    { kind, count: all.length, some: all.slice(0, MAX_ITEMS_LISTED_PER_WARNING), ...(at === undefined ? {} : { at }) },
  ]
}
