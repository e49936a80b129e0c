import { ClusterError } from '@leastwise/contract'
import { decodePlainData, encodePlainData, readTypedFields } from '../state/log/plain-data.ts'
import type { ManagerIdentity } from './manager-keys.ts'

/** The name of the backup entry that holds this manager's identity. */
export const BACKUP_IDENTITY_ENTRY_NAME = 'leastwise-orchestrator-node-v1'

export const encodeManagerIdentity = ({ privateKey, certificateChain, trustBundle }: ManagerIdentity): Uint8Array =>
  encodePlainData({ privateKey, certificateChain, trustBundle })

/** @throws {@link ClusterError} `JOURNAL_UNREADABLE` */
export function decodeManagerIdentity(bytes: Uint8Array): ManagerIdentity {
  const value = decodePlainData(bytes)
  const { certificateChain } = Object(value) as Readonly<Record<string, unknown>>
  const node = readTypedFields(value, { privateKey: 'bytes', trustBundle: 'string' })
  if (node !== null && (certificateChain === null || typeof certificateChain === 'string'))
    return { ...node, certificateChain }
  throw new ClusterError('JOURNAL_UNREADABLE', 'the backup holds no manager of this kind; use another backup')
}
