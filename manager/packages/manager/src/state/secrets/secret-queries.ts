// The queries of the catalogue of secrets that only a manager needs.

import type { AssignedSecret } from '@leastwise/secrets/assignments/assignment-set.ts'
import { valuesForTask } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { partsOf, type SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { versionOf } from '@leastwise/secrets/catalogue/secret-values.ts'
import { Secret } from '@leastwise/secrets/secret.ts'

/**
 * Whether the value of the secret `id` equals `value`. False if there is no such secret, or the value is erased.
 *
 * @param valueVersion - The version to compare. The default is the current one.
 */
export function secretHasValue(
  state: SecretCatalogueState,
  id: string,
  value: Uint8Array,
  valueVersion?: number,
): boolean {
  using givenValue = Secret.copyOf(value)
  const secret = partsOf(state).secrets.get(id)
  const storedValue =
    secret && valueVersion !== undefined ? versionOf(secret.values, valueVersion)?.value : secret?.value
  return storedValue?.equals(givenValue) === true
}

/**
 * Returns the ids of the secrets whose versions differ between two states, for example after an update. A removed
 * secret is included if its value had ever changed. The time taken grows only with the number of changes.
 */
export const changedSecrets = (before: SecretCatalogueState, after: SecretCatalogueState): readonly string[] =>
  partsOf(after).updated.changedSince(partsOf(before).updated)

/**
 * Returns the valid values of a secret, for an application that delivers it without a task. The current value has the
 * id of the secret. During a rotation, the second value has the id `ID.next` or `ID.previous`. The catalogue owns the
 * values: do not dispose them.
 *
 * @param version - Gives only this version, also a former one. The result is empty if its value is not kept.
 */
export function validValuesOf(state: SecretCatalogueState, id: string, version?: number): readonly AssignedSecret[] {
  const secret = partsOf(state).secrets.get(id)
  return secret === undefined ? [] : valuesForTask('', version === undefined ? {} : { version }, secret)
}
