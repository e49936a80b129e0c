import { ClusterError } from '../../errors.ts'
import type { Given } from './command.ts'
import { namedPem, namedPrivateKey } from './file-flags.ts'

/** A root, or an intermediate and its root, that the operator brings along. */
export interface OwnCa {
  /** PEM. */
  readonly certificates: string
  /** PKCS #8 DER, of the root, or of the intermediate if there is one; null when somebody else has it. */
  readonly privateKey: Uint8Array<ArrayBuffer> | null
}

/** The options that name one, as `docker swarm ca` has them. */
export const ownCaOptions = ['ca-cert', 'ca-key'] as const

/**
 * Reads the files that the options name; null when neither was given.
 *
 * @throws ClusterError `USAGE`.
 */
export function ownCaOf(given: Given): OwnCa | null {
  const certificates = namedPem(given, 'ca-cert', 'certificate')
  const privateKey = namedPrivateKey(given, 'ca-key')
  if (certificates === null && privateKey === null) return null
  if (certificates === null) throw new ClusterError('USAGE', '--ca-key goes with --ca-cert: name its certificate')
  return { certificates, privateKey }
}
