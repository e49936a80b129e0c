// The blocks, and the ports for Node.

// A certificate authority
export { type OpenCaOptions, openCa } from '@leastwise/server/open-ca.ts'
export type { Ca, CaGrant, CaNode, CaOptions, OpenCa } from '@leastwise/server/ca/arguments/ca-types.ts'
export type { CaRootOptions } from '@leastwise/server/ca/roots/prepare-root.ts'

// The identity of a machine
export { type OpenIdentityOptions, openIdentity } from '@leastwise/machine/open-identity.ts'
export type {
  CaIdentityOptions,
  Identity,
  IdentityOptions,
  IdentityServer,
  JoiningIdentityOptions,
  OpenIdentity,
  ServeHttpsOptions,
  UrlIdentityOptions,
} from '@leastwise/machine/identity/identity-types.ts'
export type { IdentityRequestOptions } from '@leastwise/protocol/request-types.ts'
export type { IdentityClients } from '@leastwise/machine/identity/clients/identity-clients.ts'

// The identity of a task
export { openService } from '@leastwise/machine/open-service.ts'
export type { OpenService } from '@leastwise/machine/services/service-types.ts'
export type { ServicePeer } from '@leastwise/identity/services/service-certificate.ts'

// Private keys
export { openSigner } from '@leastwise/identity/node/given-key.ts'
export { createNodeKey, exportPrivateKey, type LocalSigner, systemVerifier } from '@leastwise/identity/node/signer.ts'

// TLS for a host of the pure functions
export {
  anonymousContextOptions,
  clientContextOptions,
  serverContextOptions,
} from '@leastwise/mtls/tls/options/tls-options.ts'
export { peerOf } from '@leastwise/mtls/tls/peers/peer-of.ts'

// The SPIFFE identity of a TLS peer
export { type SvidTrust, svidOf } from '@leastwise/mtls/tls/peers/svid-of.ts'

// Unlock keys and ports
export { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
export { memoryStore, type Store } from '@leastwise/storage/stores/store.ts'
export type { BlockEvent } from '@leastwise/storage/block/block-events.ts'
export { systemClock } from '@leastwise/base/node/clock.ts'
export { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
export { systemPorts } from '@leastwise/identity/node/system-ports.ts'

// Stores in your database
export {
  mongoStore,
  mysqlStore,
  postgresStore,
  redisStore,
  sqliteStore,
} from '@leastwise/storage/stores/databases/ready-stores.ts'
export { storeTables } from '@leastwise/storage/stores/databases/store-tables.ts'
export type {
  MongoHandle,
  RedisHandle,
  SqlHandle,
  SqliteHandle,
} from '@leastwise/storage/stores/databases/database-handles.ts'
export type { ReadyStore, SqlStoreOptions, StoreOptions } from '@leastwise/storage/stores/databases/store-options.ts'

// Tests without a disk, and without waiting
export { checkStore } from '@leastwise/storage/stores/check-store.ts'
export { createManualClock, type ManualClock } from '@leastwise/base/node/manual-clock.ts'
