import { type IdentityLink, LINK_VERSION } from '@leastwise/protocol/links/block-links.ts'
import type { ListWatch } from '@leastwise/protocol/links/list-watch.ts'

/** Returns the link of an identity whose other members do nothing. */
export const mockIdentityLink = (members: Partial<IdentityLink>): IdentityLink =>
  ({
    version: LINK_VERSION,
    credentials: () => '',
    confirmList: () => undefined,
    renewIfDueSoon: async () => undefined,
    ...members,
  }) as IdentityLink

/** Returns the link of a CA whose list is always fresh, and whose storage never fails. */
export const mockListWatch = (members: Partial<ListWatch>): ListWatch =>
  ({ version: LINK_VERSION, isFresh: () => true, failures: () => 0, hadWorkers: false, ...members }) as ListWatch
