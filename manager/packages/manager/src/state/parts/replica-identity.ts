import type { StatePart } from '../state-part.ts'

/** The key and certificate that all replicas share. Replicas are the processes of one manager that has no disk. */
export interface ReplicaIdentity {
  readonly privateKey: Uint8Array
  readonly certificateChain: string
}

/**
 * Sets the identity that the replicas share. A null `identity` removes it, when the cluster moves from the database
 * back into a directory.
 */
export interface ReplicaIdentityEvent {
  readonly type: 'replica-identity-set'
  readonly identity: ReplicaIdentity | null
}

/** The identity of the replicas. It is null in a cluster whose managers have key files. */
export const replicaIdentityStatePart: StatePart<ReplicaIdentity | null, ReplicaIdentity | null, ReplicaIdentityEvent> =
  {
    initial: null,

    decide: (state, identity) =>
      state?.certificateChain === identity?.certificateChain ? [] : [{ type: 'replica-identity-set', identity }],

    evolve: (_state, { identity }) => identity,

    history: (identity) => (identity === null ? [] : [{ type: 'replica-identity-set', identity }]),

    readers: { none: 'Replicas are one manager, which is a member.' },
    incidents: {
      breakIn: { unaffected: 'A new unlock key replaces the identity. That step is listed for every locked manager.' },
      restore: { unaffected: 'The restore moves the identity to the key file or to the database.' },
      retirement: { unaffected: 'Replicas are one manager, which cannot be retired.' },
    },

    kinds: {
      'replica-identity-set': { effect: 'gives' },
    },
  }
