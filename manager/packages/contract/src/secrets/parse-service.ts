import { checkString, isZoneName } from '@leastwise/base'
import { SecretsError } from '@leastwise/secrets/errors.ts'

/**
 * Validates the name of a service, and returns it.
 *
 * @throws {@link SecretsError} `SECRET_REACH_INVALID` if it is invalid.
 */
export function parseService(text: string): string {
  checkString('the name of a service', text)
  // A service has the form of a zone.
  if (isZoneName(text)) return text
  throw new SecretsError(
    'SECRET_REACH_INVALID',
    'the name of a service must have 1 to 40 characters of a-z, 0-9 and hyphen, a letter first; correct the name',
  )
}
