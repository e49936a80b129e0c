// Reads the link of the secrets for `serveHttps`.

import { checkLinkVersion, SECRETS_LINK, type SecretsLink } from '@leastwise/protocol/links/block-links.ts'

/** Returns undefined for an object without the link, such as a copy of a result of `openSecrets`. */
export function readSecretsLink(secrets: object): SecretsLink | undefined {
  const link = Reflect.get(secrets, SECRETS_LINK) as SecretsLink | undefined
  checkLinkVersion('serveHttps: secrets', link)
  return link
}
