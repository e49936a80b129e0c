import type { Grantee } from '@leastwise/contract'
import type { SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ClusterCommand } from '../cluster-state.ts'

/** Returns the commands that store a new grant and its receipt. The caller checks the restrictions of the secret. */
export const buildStoreGrantCommands = (
  { id: secretId, name, valueVersion: version }: Pick<SecretSummary, 'id' | 'name' | 'valueVersion'>,
  to: Grantee,
  at: number,
): readonly ClusterCommand[] => [
  { part: 'grants', command: { type: 'secret-granted', secretId, to } },
  {
    part: 'receipts',
    command: { type: 'note', receipt: { at, state: 'granted', secretId, secret: name, version, ...to } },
  },
]
