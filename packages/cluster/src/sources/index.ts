export type { Lease, LeasingSource, ReadingSource, SecretSource, SourceOffers } from '@leastwise/manager'
export {
  type AgeSourceOptions,
  ageSource,
  directorySource,
  type VaultSourceOptions,
  vaultSource,
} from '@leastwise/manager'
