import { createHash } from 'node:crypto'
import { lookUpEntry, valuesOfMap } from '@leastwise/base'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { type JoinRule, joinRuleNodeOf, MAX_ISSUER_CLOCK_AHEAD_MS } from '../../state/parts/identity/join-rules.ts'
import { JoinRefusal } from './refusal.ts'
import type { VerifiedJwt } from './verify-jwt.ts'

/** The rule's time is part of the id, so a rule that is created again has no bans. */
const banIdOf = ({ name, createdAt }: JoinRule, subject: string): string =>
  createHash('sha256')
    .update(JSON.stringify(['subject', name, createdAt, subject]))
    .digest('base64url')

/** Several nodes can share a JWT, and its own record names only the first. So its ban has another record. */
export const jwtBanIdOf = (instance: string): string => `banned ${instance}`

/**
 * Bans all JWTs that the subject of a removed node has got so far. Otherwise the node could join again with its
 * reusable JWT. The ban is forgotten when those JWTs have expired. It covers only the rules of the node's zone, because
 * the operator of one zone must not block another.
 */
export function buildBanSubjectCommands(
  { joinRules }: ClusterState,
  nodeId: string,
  now: number,
): readonly ClusterCommand[] {
  const node = joinRuleNodeOf(joinRules, nodeId)
  if (node === null || node.isPod) return []
  const own = lookUpEntry(joinRules.rules, node.rule)
  return [...valuesOfMap(joinRules.rules)]
    .filter((rule) => rule.reusableJwts === true && rule.issuer === own?.issuer && rule.zone === own.zone)
    .map((rule) => banIdOf(rule, node.subject))
    .concat(own?.reusableJwts === true ? jwtBanIdOf(node.instance) : [])
    .map((id) => {
      const instance = { id, nodeId, issuedAt: now + MAX_ISSUER_CLOCK_AHEAD_MS }
      return { part: 'joinRules', command: { type: 'use-instance', instance } }
    })
}

export function checkSubjectNotBanned({ joinRules }: ClusterState, rule: JoinRule, jwt: VerifiedJwt): void {
  const ban = lookUpEntry(joinRules.instances, banIdOf(rule, jwt.subject))
  if (ban !== null && jwt.issuedAt <= ban.issuedAt)
    throw new JoinRefusal(
      'banned',
      `an operator has removed the node ${ban.nodeId} of this subject, and the JWT is from before that`,
    )
}
