import { EVICTION_LIST_LIFETIME_MS, MAX_EVICTION_LIST_LIFETIME_MS } from './eviction/list-codec.ts'
import { MIN_RENEWAL_SPACING_MS } from './renewal/renewal.ts'
import { createTrigger, type Trigger } from './renewal/trigger.ts'
import { clusterAuthority } from './rotation/authority-state.ts'

/** Former name of {@link clusterAuthority}. @deprecated Use the new name. */
export const authorityLife: typeof clusterAuthority = clusterAuthority

/** Former name of {@link EVICTION_LIST_LIFETIME_MS}. @deprecated Use the new name. */
export const EVICTION_LIST_LIFE_MS: typeof EVICTION_LIST_LIFETIME_MS = EVICTION_LIST_LIFETIME_MS

/** Former name of {@link MAX_EVICTION_LIST_LIFETIME_MS}. @deprecated Use the new name. */
export const MAX_EVICTION_LIST_LIFE_MS: typeof MAX_EVICTION_LIST_LIFETIME_MS = MAX_EVICTION_LIST_LIFETIME_MS

/** Former name of {@link MIN_RENEWAL_SPACING_MS}. @deprecated Use the new name. */
export const POKE_SPACING_MS: typeof MIN_RENEWAL_SPACING_MS = MIN_RENEWAL_SPACING_MS

type FormerTrigger = Pick<Trigger, 'wake'> & { readonly poke: () => void }

/** Former name of {@link Trigger}, with `poke` in place of `request`. @deprecated Use the new name. */
export type Poke = FormerTrigger

/** Former name of {@link createTrigger}. @deprecated Use the new name. */
export function createPoke(): FormerTrigger {
  const { request, wake } = createTrigger()
  return { poke: request, wake }
}
