import { type HeadStore, type HeadStoreParts, headStore } from './extras/anchors/head-store.ts'
import { wrapperIdsOf } from './extras/key-wrappers/any-of.ts'
import { MAX_WRAPPERS } from './keys/any-of-format.ts'

/** Former name of {@link HeadStore}. @deprecated Use the new name. */
export type HeadKeeper = HeadStore

/** Former name of {@link HeadStoreParts}. @deprecated Use the new name. */
export type HeadKeeperParts = HeadStoreParts

/** Former name of {@link headStore}. @deprecated Use the new name. */
export const headKeeper: typeof headStore = headStore

/** Former name of {@link wrapperIdsOf}. @deprecated Use the new name. */
export const keepersOf: typeof wrapperIdsOf = wrapperIdsOf

/** Former name of {@link MAX_WRAPPERS}. @deprecated Use the new name. */
export const MAX_KEEPERS: typeof MAX_WRAPPERS = MAX_WRAPPERS
