export {
  type AgeSourceOptions,
  ageSource,
  directorySource,
  type Lease,
  type LeasingSource,
  type ReadingSource,
  type SecretSource,
  type SourceOffers,
  type VaultSourceOptions,
  vaultSource,
} from '@leastwise/manager'
