import type { Writable } from 'node:stream'
import { ClusterError } from '../../errors.ts'
import { createIdentityFile } from '../../operator/identity-file.ts'
import { json, print } from '../../system/print.ts'
import { type Given, misfit, textOf } from '../flags/command.ts'
import type { CommandName } from '../profile.ts'

export const requestOptions = { identity: { type: 'string' }, json: { type: 'boolean' } } as const

/** Creates an operator's key on the operator's own machine, and prints the request for a manager to sign. */
export async function requestIdentity(given: Given, command: CommandName, stdout: Writable): Promise<number> {
  const path = textOf(given, 'identity')
  if (path === undefined || given.positionals.length > 0 || given.rest.length > 0)
    throw new ClusterError('USAGE', `${misfit(given, ['identity'])}usage: ${command} operator request --identity FILE`)
  const csr = await createIdentityFile(path)
  await print(given.options['json'] === true ? json({ csr }) : csr.trimEnd(), stdout)
  return 0
}
