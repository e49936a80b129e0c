export { type AgeSourceOptions, ageSource } from './age-source.ts'
export { directorySource } from './directory-source.ts'
export type { Lease, LeasingSource, ReadingSource, SecretSource, SourceOffers } from './secret-source.ts'
export { type VaultSourceOptions, vaultSource } from './vault-source.ts'
