// Helps a machine that has missed a root rotation to reach its manager. A bridge is a cross-signed root: a copy of the
// new root that the old root has signed.

import { once } from 'node:events'
import { connect } from 'node:tls'
import { ANYTHING, NOW, type Rules, readNow, readPureOptions, STRING } from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { CERTIFICATES, ROOTS, SIGNAL } from '@leastwise/identity/certificate/option-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { anonymousContextOptions, type ManagerServerName } from '@leastwise/mtls/tls/options/tls-options.ts'
import { verifyServer } from '@leastwise/mtls/tls/peers/manager-check.ts'
import { certificateOf, presentedChain } from '@leastwise/mtls/tls/peers/peer-of.ts'
import { selfIssuedBridges } from '../../phased-rotation/self-issued-bridges.ts'

/** Options of {@link learnBridges}: the manager's address, and the roots that are already trusted. */
export interface LearnBridgesOptions {
  readonly host: string
  readonly port: number
  readonly servername: ManagerServerName
  /** PEM of the trusted roots. */
  readonly trustBundle: string
  readonly roots: readonly Certificate[]
  /** The expected cluster. `null` for a joining node that does not know the cluster id yet. */
  readonly clusterId: ClusterId | null
  /** The current time in epoch milliseconds. */
  readonly now: number
  /** Aborts the attempt. The function has no timeout of its own. */
  readonly signal: AbortSignal
}

const BRIDGE_RULES: Rules<LearnBridgesOptions> = {
  host: STRING,
  // Node checks the port.
  port: ANYTHING,
  servername: STRING,
  trustBundle: CERTIFICATES,
  roots: ROOTS,
  clusterId: { expected: 'a cluster id or null', test: (id) => id === null || STRING.test(id) },
  now: NOW,
  signal: SIGNAL,
}

/**
 * Fetches the cross-signed roots from the certificate chain of a manager that TLS has refused. It returns only those
 * that a trusted root has signed.
 *
 * The connection is closed after the handshake, and carries no data. A later connection must still pass TLS with the
 * returned roots, whichever server answered here.
 *
 * @returns An empty list if TLS refuses the chain for another reason than a missing cross-signed root.
 * @throws {@link IdentityError} with the codes of {@link verifyPeer} if this package's verification also refuses the
 *   chain, `PEER_WRONG_ROLE` if the peer is not a manager.
 * @throws the reason of `signal`, or the error of the connection.
 */
export async function learnBridges(options: LearnBridgesOptions): Promise<readonly Certificate[]> {
  const settings = readPureOptions('learnBridges', options, BRIDGE_RULES)
  const { host, port, servername, trustBundle, clusterId, signal } = settings
  const roots = [...settings.roots]
  const now = readNow(settings)
  signal.throwIfAborted()
  const socket = connect({
    ...anonymousContextOptions(trustBundle, servername, {}, ['h2']),
    host,
    port,
    // The chain is verified below, and no data is sent.
    rejectUnauthorized: false,
  })
  // Errors after the handshake are ignored, because only the handshake is needed.
  socket.on('error', () => undefined)
  try {
    await once(socket, 'secureConnect', { signal })
    const presented = certificateOf(socket)
    if (presented === null)
      throw new IdentityError('PEER_CHAIN_INVALID', 'the peer presents no certificate; connect to a manager')
    // This throws unless the chain leads to a trusted root, and belongs to a manager.
    verifyServer(presented, { roots, clusterId, now, role: 'manager' })
    return selfIssuedBridges(presentedChain(presented), { roots, now, verifier: systemVerifier })
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    socket.destroy()
  }
}
