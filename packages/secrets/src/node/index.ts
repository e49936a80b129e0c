// The block: secrets as files in memory.

export { type PlacedSecrets, type PlaceSecretsOptions, placeSecrets, type SecretsByName } from './place-secrets.ts'

// Tests without a disk, and without waiting
export { checkStore, createManualClock, type ManualClock, memoryStore, type Store } from '@leastwise/base/node'

// The other names of `parts.ts`, for programs that import them from here
export * from './deprecated.ts'
