import { type NodeAbilities, valueIdForNodeReader } from '@leastwise/contract'
import type { AssignmentChange } from '@leastwise/swarm'
import type { ManagerComponents } from '../../ports/components.ts'
import { findGrantedId, mayKeep } from '../../secrets/lost-values.ts'
import { answerSecretRequest } from '../../secrets/node-readers.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { findNodeReader, isNodeStillReadingSecret } from '../../state/parts/secrets/grant-book.ts'
import type { FleetReports, HeldValue } from '../../state/restores/fleet-reports.ts'

/** Returns the changes of a node's lost values, for each state. `sent` are the values that go out with them. */
export type LookAtLostValues = (
  state: ClusterState,
  sent: readonly { readonly id: string }[],
) => readonly AssignmentChange[]

/** The node may have got the secret during a rotation, with a second valid value. */
const listValueIds = ({ readerId, id }: HeldValue): readonly string[] =>
  ['', '.next', '.previous'].map((suffix) => valueIdForNodeReader(readerId, id) + suffix)

/** A node ignores an item without a version, and drops only the values that its complete assignments do not name. */
const toKeepingChanges = (held: HeldValue): readonly AssignmentChange[] =>
  listValueIds(held).map((id) => ({
    action: 'update',
    item: { kind: 'secret', secret: { id, name: held.name, labels: {}, value: new Uint8Array() } },
  }))

function isServed(state: ClusterState, { nodeId, readerId }: HeldValue, secretId: string): boolean {
  const reader = findNodeReader(state.grants, secretId, nodeId)
  return reader?.readerId === readerId && isNodeStillReadingSecret(reader)
}

/**
 * Makes a node keep its lost values. When a secret is granted again, its value replaces the kept one.
 * Returns undefined for a node without lost values.
 */
export function followLostValues(
  parts: Pick<ManagerComponents, 'now' | 'store'>,
  fleet: Pick<FleetReports, 'held' | 'setHeld'> | undefined,
  nodeId: string,
  abilities: Pick<NodeAbilities, 'opensSealed'>,
): LookAtLostValues | undefined {
  const all = fleet?.held(nodeId) ?? []
  if (fleet === undefined || all.length === 0) return undefined
  const open = new Map<HeldValue, 'asked' | 'kept' | 'new' | 'refused'>(all.map((one) => [one, 'new']))
  const subscribe = async (held: HeldValue): Promise<void> => {
    const request = { ...abilities, readerId: held.readerId, names: [held.name] }
    // After a failure, the next change of the state repeats the request.
    const [code] = await answerSecretRequest(parts, nodeId, request).catch(() => [])
    if (code !== '' && open.has(held)) open.set(held, code === undefined ? 'kept' : 'refused')
  }
  /** Returns null when the node no longer has to keep the value. */
  const look = (state: ClusterState, held: HeldValue, step: string): readonly AssignmentChange[] | null => {
    const grantedId = findGrantedId(state, held)
    if (step === 'refused' || (grantedId === null ? !mayKeep(state, held) : isServed(state, held, grantedId)))
      return null
    open.set(held, grantedId === null ? 'kept' : 'asked')
    if (grantedId !== null && step !== 'asked') void subscribe(held)
    return step === 'new' ? toKeepingChanges(held) : []
  }
  const end = (held: HeldValue, sent: Parameters<LookAtLostValues>[1]): readonly AssignmentChange[] => {
    open.delete(held)
    fleet.setHeld(
      nodeId,
      fleet.held(nodeId).filter((one) => one !== held),
    )
    return listValueIds(held)
      .filter((id) => !sent.some((value) => value.id === id))
      .map((id) => ({ action: 'remove', item: { kind: 'secret', id } }))
  }
  return (state, sent) => [...open].flatMap(([held, step]) => look(state, held, step) ?? end(held, sent))
}
