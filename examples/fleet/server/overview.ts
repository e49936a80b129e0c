// Joins the table of machines with what the CA, the tokens and the secrets know. Each of them is read once.
import type { CaNode } from 'leastwise/identity/node'
import type { Fleet } from './blocks.ts'
import { listCustomers } from './customers.ts'
import { findForgottenMachines, listMachines, type MachineRow } from './machines.ts'

export type MachineState = 'online' | 'offline' | 'not installed' | 'expired' | 'forgotten'

export interface Machine {
  readonly tokenId: string
  readonly name: string
  readonly customer: string
  readonly state: MachineState
  /** Undefined if the machine has no certificate. */
  readonly node: CaNode | undefined
  readonly hasCurrentSecret: boolean
}

export interface Overview {
  readonly machines: readonly Machine[]
  readonly customers: readonly string[]
  /** The nodes of the machines and of the replicas. */
  readonly nodes: readonly CaNode[]
  readonly rootPem: string
  readonly isRotating: boolean
}

export async function readOverview(fleet: Fleet): Promise<Overview> {
  const rows = await listMachines(fleet)
  const currentVersions = await listCustomers(fleet)
  const nodes = await fleet.ca.nodes()
  const nodesById = new Map(nodes.map((node) => [node.nodeId, node]))
  const nodesByTokenId = new Map(nodes.map((node) => [node.tokenId, node]))
  // The end of a root rotation revokes the unused tokens.
  const revokedTokens = fleet.tokens.list().filter(({ state }) => state === 'revoked')
  const revokedTokenIds = new Set<string>(revokedTokens.map(({ id }) => id))

  function stateOf(row: MachineRow, node: CaNode | undefined): MachineState {
    if (row.isForgotten === true) return 'forgotten'
    if (node !== undefined) return row.isOnline ? 'online' : 'offline'
    const canJoin = row.nodeId === null && !row.isTokenExpired && !revokedTokenIds.has(row.tokenId)
    return canJoin ? 'not installed' : 'expired'
  }

  function toMachine(row: MachineRow): Machine {
    const { tokenId, name, customer } = row
    const node = row.nodeId === null ? nodesByTokenId.get(tokenId) : nodesById.get(row.nodeId)
    const state = stateOf(row, node)
    // A stopped agent has wiped its secret, and the server cannot tell it from one that has lost its network.
    const hasCurrentSecret = state === 'online' && row.secretVersion === currentVersions.get(customer)
    return { tokenId, name, customer, state, node, hasCurrentSecret }
  }

  return {
    machines: [...findForgottenMachines(rows, nodes), ...rows].map(toMachine),
    customers: [...currentVersions.keys()],
    nodes,
    rootPem: fleet.ca.trustBundle,
    isRotating: fleet.ca.nextRoot !== null,
  }
}
