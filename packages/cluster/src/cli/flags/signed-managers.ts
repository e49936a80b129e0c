import { existsSync, mkdirSync } from 'node:fs'
import type { OperatorTlsIdentity } from '../../operator/identity-file.ts'
import { beginTrust } from '../../worker/trust/node-trust.ts'
import { signedManagers } from '../../worker/trust/signed-managers.ts'
import { trustMarkIn } from '../../worker/trust/trust-mark.ts'
import type { Given } from './command.ts'
import { trustGiven } from './trust-flags.ts'

/**
 * The identity of an operator who believes only managers that are signed for, if the command line says so; what was seen of the signatures is kept beside the file of
 * the identity.
 *
 * @throws ClusterError `USAGE` if it said so before and does not now.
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
  // The command is shorter than anything that could be news.
  over.abort()
  return policy === null
    ? identity
    : { ...identity, managers: { ...identity.managers, authorize: signedManagers(policy) } }
}
