import { absenceBook } from './parts/absences.ts'
import { grantBook } from './parts/grant-book.ts'
import { hostStates } from './parts/host-state.ts'
import { authorityPart } from './parts/identity/authority.ts'
import { evictionsPart } from './parts/identity/evictions.ts'
import { membershipPart } from './parts/identity/membership.ts'
import { operatorsPart } from './parts/identity/operators.ts'
import { recoveriesPart } from './parts/identity/recoveries.ts'
import { issuerList } from './parts/issuer-list.ts'
import { managerList } from './parts/manager-list.ts'
import { networkRing } from './parts/network-ring.ts'
import { receiptBook } from './parts/receipt-book.ts'
import { replicaIdentity } from './parts/replica-identity.ts'
import { secretsPart } from './parts/secrets.ts'
import { taskList } from './parts/task-list.ts'
import { tokensPart } from './parts/tokens.ts'
import { clusterTrustDomain } from './parts/trust-domain.ts'

/**
 * The parts of the cluster's state. The log stores these names, and a snapshot has the parts in this order. So add a
 * new part at the end, and rename none.
 */
export const PARTS = {
  authority: authorityPart,
  tokens: tokensPart,
  membership: membershipPart,
  operators: operatorsPart,
  evictions: evictionsPart,
  secrets: secretsPart,
  tasks: taskList,
  managers: managerList,
  issuers: issuerList,
  spiffe: clusterTrustDomain,
  recoveries: recoveriesPart,
  networkKeys: networkRing,
  host: hostStates,
  receipts: receiptBook,
  absences: absenceBook,
  grants: grantBook,
  replicas: replicaIdentity,
} as const
