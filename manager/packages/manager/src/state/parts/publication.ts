import type { StatePart } from '../state-part.ts'

/** The operators' newest signed metadata, as `encodePublication` returns it; null if they have sent none. */
export type StoredPublication = string | null

export interface PublicationStored {
  readonly type: 'publication-stored'
  readonly publication: string
}

/** The manager does not verify a publication. Operators and nodes do. `checkPublication` limits its size. */
export const publicationStatePart: StatePart<StoredPublication, PublicationStored, PublicationStored> = {
  initial: null,
  decide: (stored, { type, publication }) => (stored === publication ? [] : [{ type, publication }]),
  evolve: (_stored, { publication }) => publication,
  history: (publication) => (publication === null ? [] : [{ type: 'publication-stored', publication }]),

  readers: { none: 'Signed metadata holds no plain value.' },
  incidents: {
    breakIn: { unaffected: 'The publication is public, and nodes verify its signatures.' },
    *restore(stored) {
      const why = 'The signed metadata is that of the backup. Send the newest one'
      if (stored !== null) yield { step: { kind: 'secret', id: 'signed', why, command: ['trust', 'renew', 'DIR'] } }
    },
    retirement: { unaffected: 'The publication is public.' },
  },

  // A publication may revoke work or a reader key.
  kinds: { 'publication-stored': { effect: 'takes' } },
}
