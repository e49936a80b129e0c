import { absencesStatePart } from './parts/absences.ts'
import { auditStatePart } from './parts/audit-trail.ts'
import { drainsStatePart } from './parts/drains.ts'
import { appStatesStatePart } from './parts/host-state.ts'
import { authorityStatePart } from './parts/identity/authority.ts'
import { evictionsStatePart } from './parts/identity/evictions.ts'
import { identityGrantsStatePart } from './parts/identity/identity-grants.ts'
import { joinRulesStatePart } from './parts/identity/join-rules.ts'
import { makersStatePart } from './parts/identity/makers.ts'
import { membershipStatePart } from './parts/identity/membership.ts'
import { operatorsStatePart } from './parts/identity/operators.ts'
import { recoveriesStatePart } from './parts/identity/recoveries.ts'
import { rightsStatePart } from './parts/identity/rights.ts'
import { taskKeysStatePart } from './parts/identity/task-keys.ts'
import { issuersStatePart } from './parts/issuer-list.ts'
import { labelsStatePart } from './parts/labels.ts'
import { managersStatePart } from './parts/manager-list.ts'
import { networkKeysStatePart } from './parts/network-ring.ts'
import { publicationStatePart } from './parts/publication.ts'
import { replicaIdentityStatePart } from './parts/replica-identity.ts'
import { restoreChecksStatePart } from './parts/restore-checks.ts'
import { grantsStatePart } from './parts/secrets/grants.ts'
import { receiptsStatePart } from './parts/secrets/receipt-book.ts'
import { sealedStatePart } from './parts/secrets/sealed-secrets.ts'
import { secretsStatePart } from './parts/secrets/secrets.ts'
import { servicesStatePart } from './parts/tasks/service-list.ts'
import { tasksStatePart } from './parts/tasks/task-list.ts'
import { volumesStatePart } from './parts/tasks/volumes.ts'
import { tokensStatePart } from './parts/tokens.ts'
import { trustDomainStatePart } from './parts/trust-domain.ts'

/**
 * The parts of the cluster's state. The log stores these names, and a snapshot has the parts in this order. So add a
 * new part at the end, and do not rename a part.
 */
export const STATE_PARTS = {
  authority: authorityStatePart,
  tokens: tokensStatePart,
  membership: membershipStatePart,
  operators: operatorsStatePart,
  evictions: evictionsStatePart,
  secrets: secretsStatePart,
  tasks: tasksStatePart,
  managers: managersStatePart,
  issuers: issuersStatePart,
  spiffe: trustDomainStatePart,
  recoveries: recoveriesStatePart,
  networkKeys: networkKeysStatePart,
  host: appStatesStatePart,
  receipts: receiptsStatePart,
  absences: absencesStatePart,
  grants: grantsStatePart,
  replicas: replicaIdentityStatePart,
  drains: drainsStatePart,
  services: servicesStatePart,
  taskKeys: taskKeysStatePart,
  joinRules: joinRulesStatePart,
  labels: labelsStatePart,
  sealed: sealedStatePart,
  volumes: volumesStatePart,
  publication: publicationStatePart,
  restoreChecks: restoreChecksStatePart,
  identityGrants: identityGrantsStatePart,
  audit: auditStatePart,
  rights: rightsStatePart,
  makers: makersStatePart,
} as const
