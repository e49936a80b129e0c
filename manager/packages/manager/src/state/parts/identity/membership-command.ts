import type { MembershipCommand } from '@leastwise/membership/membership/membership-events.ts'

/** With `sparesTokens`, an eviction repeats a reported removal that has spared the tokens. */
export type ClusterMembershipCommand = MembershipCommand & { readonly sparesTokens?: true }
