// What the other packages of this repository import. No installed manifest has this entry point.

export { readListedRemovals } from './eviction/offered-list.ts'
export { addKeyLink, hasKeyLink } from './extras/recovery/key-links.ts'
export * from './parts.ts'
