// A root may have name constraints, which limit the roles that it can certify. This file checks a new root against the
// nodes of the CA.

import { valuesOf } from '../../../collections/sharded-map.ts'
import type { Authority } from '../../../issuing/authority.ts'
import { checkIssuerPermitsRoles } from '../../../rotation/permitted-roles.ts'
import { authorityOf, type CaState } from './ca-events.ts'
import { zoneOf } from './ca-nodes.ts'

/** A new root issues at once, and a rotation cannot be aborted. So the root must permit each role that is in use. */
export function checkPermitsRoles(state: CaState, newIssuer: Authority): void {
  const { clusterId } = authorityOf(state)
  checkIssuerPermitsRoles(newIssuer.certificate, () =>
    [...valuesOf(state.members.nodes)].map((node) => {
      const zone = zoneOf(node)
      return { nodeId: node.nodeId, role: node.role, clusterId, ...(zone === undefined ? {} : { zone }) }
    }),
  )
}
