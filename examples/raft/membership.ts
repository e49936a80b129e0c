// Changes who is a member, and who leads.

import { setTimeout as sleep } from 'node:timers/promises'
import type { OpenCa } from 'leastwise/identity/node'
import type { Blocks } from './blocks.ts'
import { type Link, MEMBER } from './link.ts'
import type { Raft } from './raft.ts'
import { readOrigin } from './settings.ts'
import { type State, votersOf } from './state.ts'

const CATCH_UP_MS = 1000

export interface JoinRequest {
  csr: string
  token: string
  url: string
}

/** Resolves with the certificate of a new member. That member gets the log, but no vote until it has caught up. */
export async function admitMember(raft: Raft, { ca, tokens }: Blocks, request: JoinRequest): Promise<string> {
  const { csr, token } = request
  const url = readOrigin(request.url)
  const grant = await tokens.redeem(token, { csr })
  if (grant.role !== MEMBER.role || grant.zone !== MEMBER.zone) {
    throw new Error('TOKEN_WRONG_ROLE: create the token with `node admin.ts member-token`')
  }
  const certificate = await ca.sign(csr, grant)
  // The token may have been revoked while the CA signed.
  await tokens.redeem(token, { csr })
  await raft.run({ type: 'add', nodeId: grant.nodeId, url })
  return certificate
}

/** Returns the id of the present or removed member to which this node belongs. */
export function findMemberId({ members, removed }: State, nodeId: string): string | undefined {
  const everyMember = Object.entries({ ...members, ...removed })
  return everyMember.find(([id, { serverId }]) => id === nodeId || serverId === nodeId)?.[0]
}

async function findReachable(link: Link, nodeIds: string[]): Promise<string[]> {
  const indexes = await Promise.all(nodeIds.map(link.ping))
  return nodeIds.filter((_, position) => indexes[position] !== null)
}

/** A member is behind if it still lacks a change one second after one of these members has applied that change. */
export async function checkHealth(link: Link, nodeIds: string[]): Promise<('up' | 'behind' | 'unreachable')[]> {
  let indexes = await Promise.all(nodeIds.map(link.ping))
  const newestIndex = Math.max(...indexes.map((index) => index ?? 0))
  const isBehind = (index: number | null): boolean => index !== null && index < newestIndex
  if (indexes.some(isBehind)) {
    await sleep(CATCH_UP_MS)
    indexes = await Promise.all(
      indexes.map((index, position) => (isBehind(index) ? link.ping(nodeIds[position]) : index)),
    )
  }
  return indexes.map((index) => {
    if (index === null) return 'unreachable'
    return isBehind(index) ? 'behind' : 'up'
  })
}

/** Removes another member from Raft for good, and evicts both of its nodes. If the call fails, repeat it. */
export async function evictMember(raft: Raft, link: Link, ca: OpenCa, memberId: string): Promise<void> {
  if (memberId === raft.nodeId) throw new Error('a member cannot evict itself; ask another one')
  const otherVoters = votersOf(await raft.latestState()).filter((id) => id !== memberId)
  const reachable = await findReachable(link, otherVoters)
  if (reachable.length <= otherVoters.length / 2) {
    throw new Error('the other members would have no majority; first evict or start those that are down')
  }

  // A removed leader could stop before the others have learned of the removal.
  if (raft.leaderId() === memberId) await raft.moveLeadership(raft.nodeId)
  await raft.run({ type: 'remove', nodeId: memberId })
  const removed = raft.localState().removed[memberId]
  if (removed === undefined) throw new Error('the last voter cannot be evicted')

  await ca.evict(memberId)
  if (removed.serverId !== undefined) await ca.evict(removed.serverId)
}

/** If this member leads, lets another one lead. That spares the cluster the wait for an election. */
export async function handOverLeadership(raft: Raft, link: Link): Promise<void> {
  if (raft.leaderId() !== raft.nodeId) return
  const otherVoters = votersOf(raft.localState()).filter((id) => id !== raft.nodeId)
  for (const voterId of await findReachable(link, otherVoters)) {
    if (await raft.moveLeadership(voterId)) {
      console.error(`handed the leadership to ${voterId}`)
      return
    }
  }
}
