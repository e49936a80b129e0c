// The blocks, and the ports for Node.

// A certificate authority
export { type OpenCaOptions, openCa } from './blocks/opening/open-ca.ts'
export type { Ca, CaGrant, CaNode, CaOptions, OpenCa } from './blocks/ca/ca-types.ts'
export type { CaRootOptions } from './blocks/ca/ca-root.ts'

// The identity of a machine
export { type OpenIdentityOptions, openIdentity } from './blocks/opening/open-identity.ts'
export type {
  CaIdentityOptions,
  Identity,
  IdentityOptions,
  IdentityServer,
  JoiningIdentityOptions,
  OpenIdentity,
  ServeHttpsOptions,
  UrlIdentityOptions,
} from './blocks/identity/identity-types.ts'
export type { IdentityRequestOptions } from './blocks/request-types.ts'
export type { IdentityClients } from './blocks/identity/identity-clients.ts'

// Private keys
export { openSigner } from './keys/given-key.ts'
export { createNodeKey, exportPrivateKey, type LocalSigner, systemVerifier } from './keys/signer.ts'

// TLS for a host of the pure calls
export { anonymousContextOptions, clientContextOptions, serverContextOptions } from './tls/tls-options.ts'
export { peerOf } from './tls/peer-of.ts'

// The SPIFFE identity of a TLS peer
export { type SvidTrust, svidOf } from './extras/spiffe/svid-of.ts'

// Unlock keys and ports
export { generateUnlockKey, memoryStore, type BlockEvent, type Store } from '@leastwise/base/node'
export { systemClock, systemDigest, systemRandom } from '@leastwise/base/node'
export { systemPorts } from './system-ports.ts'

// Stores in your database
export { mongoStore, mysqlStore, postgresStore, redisStore, sqliteStore, storeTables } from '@leastwise/base/node'
export type { MongoHandle, RedisHandle, SqlHandle, SqliteHandle } from '@leastwise/base/node'
export type { ReadyStore, SqlStoreOptions, StoreOptions } from '@leastwise/base/node'

// Tests without a disk, and without waiting
export { checkStore, createManualClock, type ManualClock } from '@leastwise/base/node'
