export type { OidcHandler } from './api/oidc-handler.ts'
export { validateDeciders } from './api/state-calls.ts'
export { listNodeIdsAwaitingSigning } from './ca/issuing/awaiting-signing.ts'
export type { HsmSettings } from './ca/root/hsm-signer.ts'
export type { SuppliedCa } from './ca/root/new-root.ts'
export { ROOT_KEY_FILE_FLAG } from './ca/root/root-key-file.ts'
export { type ExternalRootKeyLocation, externalRoot, fileRoot, hsmRoot } from './ca/root/root-place.ts'
export { sleepBetweenRotationSteps } from './ca/root/rotation-driver.ts'
export { createNewCluster, type NewClusterOptions } from './founding/new-cluster.ts'
export { hasClusterState } from './founding/state-directory.ts'
export { createWrapperFromUnlockKeyInput } from './keys/lock-wrapper.ts'
export { createManagerKeys, decryptKeyFileEntries, type ManagerKeys } from './keys/manager-keys.ts'
export type { LastSeenFile } from './nodes/last-seen-file.ts'
export { planService } from './planner/plan-service.ts'
export type {
  ActualService,
  DesiredService,
  ServiceCopy,
  ServiceNode,
  ServicePlan,
  ServiceStep,
} from './planner/plan-types.ts'
export type { LogEngine } from './ports/engine.ts'
export type {
  ExternalCaSettings,
  ExternalRootKeyAccess,
  ExternalRootOptions,
  LocalRootSigner,
} from './ports/root-signer.ts'
export { readImportedValues } from './secrets/import-secrets.ts'
export { checkSources, type SourcesByName } from './secrets/sources/external-sources.ts'
export { parseExternalSecretReference } from './secrets/sources/sourced-reference.ts'
export { listenOnAddress } from './server/listen.ts'
export type { ManagerHttp } from './server/manager-http.ts'
export type { OpenNodeListener } from './server/node-listener.ts'
export { createMetadataPort } from './server/public-metadata.ts'
export { checkMayFoundCluster } from './settings/expected-cluster.ts'
export { type AnyManagerOptions, type ManagerOptions, validateManagerOptions } from './settings/manager-options.ts'
export { type ManagerSettings, resolveManagerOptions } from './settings/manager-settings.ts'
export type { ReplicaLog } from './settings/replica-log.ts'
export { type AgeSourceOptions, ageSource } from './sources/age-source.ts'
export { directorySource } from './sources/directory-source.ts'
export type { Lease, LeasingSource, ReadingSource, SecretSource, SourceOffers } from './sources/secret-source.ts'
export { type VaultSourceOptions, vaultSource } from './sources/vault-source.ts'
export { serveCluster } from './startup/serve.ts'
export type { ServingManager } from './startup/serving.ts'
export { startManager } from './startup/start-manager.ts'
export { requireFoundedAuthority } from './state/founded-cluster.ts'
export type { AnyDecider, Deciders } from './state/own/any-decider.ts'
export { type ClusterStore, openStore } from './state/store.ts'
export { createFileEngine } from './stores/disk/file-engine.ts'
export { openNewClusterAuthority, withFirstKeyWrapper } from './stores/disk/first-start.ts'
export { recordRestore } from './stores/disk/record-restore.ts'
export { readClusterAndNodeId, type UnlockedManager } from './stores/disk/unlock-manager.ts'
export { connectOrThrowUsageError } from './stores/etcd/etcd-client.ts'
export { type EtcdLogOptions, etcdLog } from './stores/etcd/etcd-log.ts'
export { isSchemaName, type PostgresLogOptions, postgresLog } from './stores/postgres/postgres-log.ts'
export type { PostgresPool } from './stores/postgres/sql/pools.ts'
export { POSTGRES_SCHEMA } from './stores/postgres/sql/schema.ts'
export { readClusterClaim, readUnlockKeyRow } from './stores/replicas/claim.ts'
export { deriveReplicaKey, type ReplicaKey } from './stores/replicas/replica-key.ts'
export { parseTask } from './tasks/parse-task.ts'
