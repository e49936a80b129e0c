import { IdentityError } from '@leastwise/identity/errors.ts'

/** The refusal of a proof or a connection from a node whose identity two machines use. */
export const duplicatedPeerError = (): IdentityError =>
  new IdentityError(
    'PEER_DUPLICATED',
    'two machines use the identity of the peer; switch one of them off and approve the node, or remove the node',
  )
