// The block: secrets as files in memory.

export { type PlacedSecrets, type PlaceSecretsOptions, placeSecrets, type SecretsByName } from './place-secrets.ts'

// The other names of `parts.ts`, for programs that import them from here
export * from './deprecated.ts'
