import { absencesPart } from './parts/absences.ts'
import { drainsPart } from './parts/drains.ts'
import { grantsPart } from './parts/grant-book.ts'
import { appStatesPart } from './parts/host-state.ts'
import { authorityPart } from './parts/identity/authority.ts'
import { evictionsPart } from './parts/identity/evictions.ts'
import { joinRulesPart } from './parts/identity/join-rules.ts'
import { membershipPart } from './parts/identity/membership.ts'
import { operatorsPart } from './parts/identity/operators.ts'
import { recoveriesPart } from './parts/identity/recoveries.ts'
import { taskKeysPart } from './parts/identity/task-keys.ts'
import { issuersPart } from './parts/issuer-list.ts'
import { managersPart } from './parts/manager-list.ts'
import { networkKeysPart } from './parts/network-ring.ts'
import { receiptsPart } from './parts/receipt-book.ts'
import { replicaIdentityPart } from './parts/replica-identity.ts'
import { secretsPart } from './parts/secrets.ts'
import { servicesPart } from './parts/service-list.ts'
import { tasksPart } from './parts/task-list.ts'
import { tokensPart } from './parts/tokens.ts'
import { trustDomainPart } from './parts/trust-domain.ts'

/**
 * The parts of the cluster's state. The log stores these names, and a snapshot has the parts in this order. So add a
 * new part at the end, and do not rename a part.
 */
export const STATE_PARTS = {
  authority: authorityPart,
  tokens: tokensPart,
  membership: membershipPart,
  operators: operatorsPart,
  evictions: evictionsPart,
  secrets: secretsPart,
  tasks: tasksPart,
  managers: managersPart,
  issuers: issuersPart,
  spiffe: trustDomainPart,
  recoveries: recoveriesPart,
  networkKeys: networkKeysPart,
  host: appStatesPart,
  receipts: receiptsPart,
  absences: absencesPart,
  grants: grantsPart,
  replicas: replicaIdentityPart,
  drains: drainsPart,
  services: servicesPart,
  taskKeys: taskKeysPart,
  joinRules: joinRulesPart,
} as const
