import type { FoundedAuthority } from '@leastwise/membership/rotation/founded.ts'

/**
 * Whether the state of the root rotation allows connections under the old root to finish their requests. Returns false
 * while the replacement of a root with an exposed key is planned or in progress.
 */
export const allowsConnectionDraining = ({ rotation }: FoundedAuthority): boolean =>
  rotation === null ||
  (rotation.policy.isExposed !== true && (rotation.policy.drains === true || rotation.phase === 'finishing'))

/** Whether connections under a former root may finish their open requests. Otherwise they are closed at once. */
export const shouldDrainOldRootConnections = (authority: FoundedAuthority): boolean =>
  authority.bridges[0]?.drains === true && allowsConnectionDraining(authority)
