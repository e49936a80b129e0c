// Opens the TLS connections of a machine that has no valid certificate, for the clients of `fetch` and gRPC.

import { connect, createSecureContext } from 'node:tls'
import { secureWithin } from '../connections/secure-within.ts'
import { allChecks } from '../options/server-checks.ts'
import { contextSettingsOf, withSettings } from '../options/stock-settings.ts'
import { anonymousContextOptions, clientChecks } from '../options/tls-options.ts'
import type { ManagerTrust } from '../peers/manager-check.ts'
import { HANDSHAKE_TIMEOUT_MS } from '../renewal/hot-tls.ts'
import type { Dialer } from '../renewal/hot-tls-types.ts'

/**
 * Creates the {@link Dialer} of a client that has no certificate yet. It verifies each server against the trust bundle.
 * Its settings never change, so it drains no connection.
 */
export function createAnonymousDialer(trustBundle: string, trust: ManagerTrust = {}): Dialer {
  // A client without a certificate knows a manager by the name `swarm-ca`.
  const options = anonymousContextOptions(trustBundle, 'swarm-ca', trust)
  return {
    dial: ({ servername, protocols, handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS, ...target }) => {
      const socket = connect({
        ...target,
        ...clientChecks(servername, protocols),
        secureContext: createSecureContext(withSettings(options, contextSettingsOf(target))),
        checkServerIdentity: allChecks(options.checkServerIdentity, target.checkServerIdentity),
      })
      return secureWithin(handshakeTimeoutMs, socket)
    },
    clientOptions: (servername, protocols) => ({ ...options, ...clientChecks(servername, protocols) }),
    // These two would report a new certificate, which this client never gets.
    finishWith: () => undefined,
    follow: () => () => undefined,
  }
}
