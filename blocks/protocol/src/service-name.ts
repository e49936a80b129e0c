// The name of a service is also a DNS name in its certificate. Standard clients recognize a role or a node by such a
// name alone, so no service may have one of those.

import { type Rule, textRule } from '@leastwise/base'
import { namesRoleOrNode } from '@leastwise/identity/issuing/issue-host.ts'
import { isServiceName } from '@leastwise/secrets/catalogue/reach.ts'

export const SERVICE_NAME: Rule = /* @__PURE__ */ textRule(
  'a name such as billing-v2, with 1 to 40 characters of a-z, 0-9 and hyphen and a letter first, which is no role and no node id',
  (name) => isServiceName(name) && !namesRoleOrNode(name),
)
