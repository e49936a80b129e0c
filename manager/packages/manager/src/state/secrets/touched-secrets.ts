import { partsOf, type SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'

/**
 * Returns the ids of the secrets that were created, removed or changed between two states. The time taken grows only
 * with the number of changes.
 */
export const touchedSecrets = (before: SecretCatalogueState, after: SecretCatalogueState): readonly string[] =>
  partsOf(after).secrets.changedSince(partsOf(before).secrets)
