import { readOptions } from '@leastwise/base'
import { SecretsError } from '../errors.ts'
import { toIdSet } from '../limits.ts'
import type { SecretReader } from '../ports.ts'
import { SIGNAL_OPTIONS } from './place-options.ts'

/**
 * Wraps a reader so that it can read only the secrets in `granted`.
 *
 * @param granted - The ids of the allowed secrets. They are copied.
 * @returns A reader that rejects every other id with `SECRET_NOT_GRANTED`, without calling `reader`.
 */
export function restrict(reader: SecretReader, granted: Iterable<string>): SecretReader {
  const allowed = toIdSet('granted', granted)
  return {
    read: async (id, givenOptions) => {
      const options = readOptions('reader.read', givenOptions, SIGNAL_OPTIONS)
      if (!allowed.has(id))
        throw new SecretsError('SECRET_NOT_GRANTED', 'the secret is not granted to this reader; add a reference to it')
      return await reader.read(id, options)
    },
  }
}
