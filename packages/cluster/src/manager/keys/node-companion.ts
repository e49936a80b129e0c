import { ClusterError } from '../../errors.ts'
import { decodePlain, encodePlain, fieldsIn } from '../../storage/plain-data.ts'
import type { ManagerIdentity } from './manager-keys.ts'

/** The name of the backup entry that holds this manager's identity. */
export const NODE_COMPANION = 'leastwise-orchestrator-node-v1'

export const encodeNode = ({ privateKey, certificateChain, trustBundle }: ManagerIdentity): Uint8Array =>
  encodePlain({ privateKey, certificateChain, trustBundle })

/** @throws {@link ClusterError} `JOURNAL_UNREADABLE` */
export function decodeNode(bytes: Uint8Array): ManagerIdentity {
  const value = decodePlain(bytes)
  const { certificateChain } = Object(value) as Readonly<Record<string, unknown>>
  const node = fieldsIn(value, { privateKey: 'bytes', trustBundle: 'string' })
  if (node !== null && (certificateChain === null || typeof certificateChain === 'string'))
    return { ...node, certificateChain }
  throw new ClusterError('JOURNAL_UNREADABLE', 'the backup holds no manager of this kind; use another backup')
}
