// The replicated state, and the commands that change it. Each member applies the same commands in the same order.

export interface Member {
  /** The address at which the other members reach this one. */
  url: string
  isVoter: boolean
  /** The id of the member's second node, which serves the workers. */
  serverId?: string
}

export interface Row {
  index: number
  /** In base64. */
  record: string
}

export interface State {
  /** The unlock key of the CA, the tokens and the secrets. It is in the log, so a member needs only its disk's key. */
  stateKey: string
  /** The lifetime of the certificates. */
  lifetimeMs: number
  /** What the CA, the tokens and the secrets have stored. */
  records: Record<string, Row[]>
  /** By node id. */
  members: Record<string, Member>
  removed: Record<string, Member>
}

export type Command =
  | { type: 'append'; name: string; index: number; record: string }
  | { type: 'trim'; name: string; before: number }
  | { type: 'add'; nodeId: string; url: string }
  | { type: 'set-server'; nodeId: string; serverId: string }
  | { type: 'promote'; nodeId: string }
  | { type: 'remove'; nodeId: string }

/** The state of a member that has joined, until the leader's snapshot arrives. */
export const emptyState = (): State => ({ stateKey: '', lifetimeMs: 0, records: {}, members: {}, removed: {} })

export const hasCa = (state: State): boolean => state.stateKey !== ''

export const votersOf = ({ members }: State): string[] => Object.keys(members).filter((id) => members[id].isVoter)

/** The slash keeps a name such as `constructor` apart from the properties of each object. */
const keyOf = (name: string): string => `/${name}`

export const rowsOf = (state: State, name: string): Row[] => state.records[keyOf(name)] ?? []

/**
 * Returns whether the command was accepted. A command can be committed twice, because its sender repeats it. So the
 * second time must change nothing.
 */
export function apply(state: State, command: Command): boolean {
  switch (command.type) {
    case 'append': {
      const rows = rowsOf(state, command.name)
      const lastIndex = rows.at(-1)?.index ?? -1
      if (command.index !== lastIndex + 1) return false
      rows.push({ index: command.index, record: command.record })
      state.records[keyOf(command.name)] = rows
      return true
    }
    case 'trim':
      state.records[keyOf(command.name)] = rowsOf(state, command.name).filter((row) => row.index >= command.before)
      return true
    case 'add':
      if (Object.hasOwn(state.members, command.nodeId) || Object.hasOwn(state.removed, command.nodeId)) return false
      state.members[command.nodeId] = { url: command.url, isVoter: false }
      return true
    case 'set-server':
      return updateMember(state, command.nodeId, { serverId: command.serverId })
    case 'promote':
      return updateMember(state, command.nodeId, { isVoter: true })
    case 'remove':
      return removeMember(state, command.nodeId)
    default:
      // A member with an older program must stop. If it skipped the command, its state would differ from the others'.
      throw new Error('the log has an unknown command; update this member')
  }
}

function updateMember({ members }: State, nodeId: string, change: Partial<Member>): boolean {
  if (!Object.hasOwn(members, nodeId)) return false
  Object.assign(members[nodeId], change)
  return true
}

function removeMember(state: State, nodeId: string): boolean {
  const hasOtherVoter = votersOf(state).some((id) => id !== nodeId)
  if (!Object.hasOwn(state.members, nodeId) || !hasOtherVoter) return false
  state.removed[nodeId] = state.members[nodeId]
  delete state.members[nodeId]
  return true
}
