import { ClusterError } from '@leastwise/contract'
import type { SuppliedCa } from '@leastwise/manager'
import type { ParsedArguments } from '../command.ts'
import { readPemOption, readPrivateKeyOption } from '../file-flags.ts'

/**
 * Reads the files of a CA that the operator supplies. Returns null if neither of the two file flags was given.
 *
 * @throws ClusterError `USAGE`.
 */
export function readSuppliedCaFlags(given: ParsedArguments): SuppliedCa | null {
  const certificates = readPemOption(given, 'ca-cert', 'certificate')
  const privateKey = readPrivateKeyOption(given, 'ca-key')
  if (certificates === null && privateKey === null) return null
  if (certificates === null) throw new ClusterError('USAGE', '--ca-key goes with --ca-cert: name its certificate')
  return { certificates, privateKey }
}
