import { existsSync, mkdirSync } from 'node:fs'
import type { OperatorTlsIdentity } from '../../operator/identity-file.ts'
import { beginTrust } from '../../worker/trust/node-trust.ts'
import { signedManagers } from '../../worker/trust/signed-managers.ts'
import { trustMarkIn } from '../../worker/trust/trust-mark.ts'
import type { Given } from './command.ts'
import { trustGiven } from './trust-flags.ts'

/**
 * Restricts an operator's identity to signed managers, if the command line asks for that. The verified metadata is
 * stored beside the identity file.
 *
 * @throws ClusterError `USAGE` if an earlier command asked for it and this one does not.
 */
export async function withSignedManagers(
  identity: OperatorTlsIdentity,
  file: string,
  given: Given,
): Promise<OperatorTlsIdentity> {
  const home = `${file}.trust`
  const over = new AbortController()
  const trust = trustGiven(given, over.signal)
  if (trust === null && !existsSync(home)) return identity
  mkdirSync(home, { recursive: true, mode: 0o700 })
  const policy = await beginTrust(trust?.(home), trustMarkIn(home), over.signal)
  // A command is too short to need a refresh of the metadata.
  over.abort()
  return policy === null
    ? identity
    : { ...identity, managers: { ...identity.managers, authorize: signedManagers(policy) } }
}
