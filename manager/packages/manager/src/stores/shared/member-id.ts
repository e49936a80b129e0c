/**
 * Returns the id of a manager as a member of the log. The id contains the node id. A manager has one member id, or two
 * while it changes its box key (its key pair for the log).
 */
export const logMemberIdOf = (nodeId: string, number: number): string => `${nodeId}.${number}`
/** Stands for an unlisted manager during its removal. The numbers of real box keys begin at 1. */
export const placeholderIdOf = (nodeId: string): string => logMemberIdOf(nodeId, 0)
export const isLogMemberIdOfNode = (memberId: string, nodeId: string): boolean =>
  memberId.startsWith(`${nodeId}.`) && /^\d{1,15}$/.test(memberId.slice(nodeId.length + 1))
