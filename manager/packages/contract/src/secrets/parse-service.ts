import { checkString } from '@leastwise/base'
import { isServiceName } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'

/**
 * Validates the name of a service, and returns it.
 *
 * @throws {@link SecretsError} `SECRET_REACH_INVALID` if it is invalid.
 */
export function parseService(text: string): string {
  checkString('the name of a service', text)
  if (isServiceName(text)) return text
  throw new SecretsError(
    'SECRET_REACH_INVALID',
    'the name of a service must have 1 to 40 characters of a-z, 0-9 and hyphen, a letter first; correct the name',
  )
}
