// What the other packages of this repository import. No installed manifest has this entry point.

export { filesInHeldDirectory } from './disk/files.ts'
export * from './parts.ts'
export { provenChainOf } from './tls/peer-of.ts'
