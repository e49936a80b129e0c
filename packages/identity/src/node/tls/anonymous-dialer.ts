import { connect, createSecureContext } from 'node:tls'
import { HANDSHAKE_TIMEOUT_MS } from './hot-tls.ts'
import type { Dialer } from './hot-tls-types.ts'
import type { ManagerTrust } from './manager-check.ts'
import { secureWithin } from './secure-within.ts'
import { contextSettingsOf, withSettings } from './stock-settings.ts'
import { anonymousContextOptions, clientChecks } from './tls-options.ts'

/**
 * Creates the {@link Dialer} of a client that has no certificate yet. It verifies each server against the trust bundle.
 * Its settings never change, so it drains no connection.
 */
export function createAnonymousDialer(trustBundle: string, trust: ManagerTrust = {}): Dialer {
  const options = anonymousContextOptions(trustBundle, 'swarm-ca', trust)
  return {
    dial: ({ servername, protocols, handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS, ...where }) => {
      const socket = connect({
        ...where,
        ...clientChecks(servername, protocols),
        secureContext: createSecureContext(withSettings(options, contextSettingsOf(where))),
        checkServerIdentity: (host, certificate) =>
          options.checkServerIdentity?.(host, certificate) ?? where.checkServerIdentity?.(host, certificate),
      })
      return secureWithin(handshakeTimeoutMs, socket)
    },
    clientOptions: (servername, protocols) => ({ ...options, ...clientChecks(servername, protocols) }),
    finishWith: () => undefined,
    follow: () => () => undefined,
  }
}
