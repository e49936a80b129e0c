// The name of a service is also a DNS name in its certificate. Standard clients recognize a role or a node by such a
// name alone, so no service may have one of those.

import { isZoneName, type Rule, textRule } from '@leastwise/base'
import { namesRoleOrNode } from '@leastwise/identity/issuing/issue-host.ts'

/** The type of the option. {@link checkServiceName} then says what is wrong with a name. */
export const SERVICE_NAME: Rule = /* @__PURE__ */ textRule('a name such as billing-v2', (name) => name !== '')

export function checkServiceName(call: string, name: string): void {
  // A service has the form of a zone, which is one DNS label.
  if (!isZoneName(name))
    throw new TypeError(
      `${call}: service must have 1 to 40 characters of a-z, 0-9 and hyphen, begin with a letter, and not end with a hyphen`,
    )
  if (namesRoleOrNode(name))
    throw new TypeError(
      `${call}: service must not be swarm-ca, swarm-manager, swarm-node, swarm-worker, or 25 letters and digits like a node id; those names are reserved`,
    )
}
