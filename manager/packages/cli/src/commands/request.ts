import type { Writable } from 'node:stream'
import { ClusterError, printAndFlush, toTerminalSafeJson } from '@leastwise/contract'
import { createIdentityFile } from '@leastwise/operator/identity-file'
import { describeUsageProblem, type ParsedArguments, readStringOption } from '../flags/command.ts'

export const identityRequestOptions = { identity: { type: 'string' }, json: { type: 'boolean' } } as const

/**
 * Creates an operator's private key on the operator's own machine. Prints the certificate request, which a manager must
 * then sign.
 */
export async function requestIdentity(given: ParsedArguments, stdout: Writable): Promise<number> {
  const path = readStringOption(given, 'identity')
  if (path === undefined || given.positionals.length > 0 || given.rest.length > 0)
    throw new ClusterError(
      'USAGE',
      `${describeUsageProblem(given, ['identity'])}usage: leastwise operator request --identity FILE`,
    )
  const csr = await createIdentityFile(path)
  await printAndFlush(given.options['json'] === true ? toTerminalSafeJson({ csr }) : csr.trimEnd(), stdout)
  return 0
}
