import { checkStringOrNumber } from '@leastwise/base'
import { SecretsError } from './errors.ts'
import { MAX_SECRET_NAME_LENGTH } from './limits.ts'

declare const secretName: unique symbol

/** A valid name of a secret, by Docker Swarm's rule. */
export type SecretName = string & { readonly [secretName]: true }

const NAME = /^[a-zA-Z0-9](?:[a-zA-Z0-9._-]*[a-zA-Z0-9])?$/

/**
 * Validates the name of a secret, and returns it. As in Docker Swarm, a name has 1 to 64 characters of
 * `[a-zA-Z0-9._-]`, with a letter or digit at both ends.
 *
 * @throws {@link SecretsError} `SECRET_NAME_INVALID` for anything else.
 */
export function parseSecretName(text: string): SecretName {
  checkStringOrNumber('the name of a secret', text)
  if (text.length > MAX_SECRET_NAME_LENGTH || !NAME.test(text)) {
    throw new SecretsError(
      'SECRET_NAME_INVALID',
      `a secret name must have 1 to ${MAX_SECRET_NAME_LENGTH} characters of a-z, A-Z, 0-9, dot, dash and underscore, with a letter or digit at both ends; choose another name`,
    )
  }
  return text as SecretName
}

/**
 * Returns the key by which names must be unique. As in Docker Swarm it ignores case. Names are ASCII, so the locale
 * does not matter.
 */
export const nameKey = (name: SecretName): string => name.toLowerCase()
