// Reads the link of the secrets for `serveHttps`. Only this file knows that the secrets of release 0.7 have no link,
// and that those of release 0.8 lack `sync`.

import { SECRETS_LINK, type SecretsLink } from '@leastwise/base/node'

/** The link as any release may have written it. */
type ExchangedLink = Omit<SecretsLink, 'sync'> & Partial<SecretsLink>

/** `sync` reads the store of the secrets for the health check. Where the link lacks it, the check skips that store. */
const readNoStore: SecretsLink['sync'] = async () => await Promise.resolve()

/** Returns undefined for an object without the link, such as a copy of a result of `openSecrets`. */
export function readSecretsLink(secrets: object): SecretsLink | undefined {
  const link = Reflect.get(secrets, SECRETS_LINK) as ExchangedLink | undefined
  return link && { ...link, sync: link.sync ?? readNoStore }
}
