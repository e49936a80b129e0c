import type { ManagerEvent, NewJoinRule, NodeEvent, RuleJoinOptions } from 'leastwise'
import type { Testbed } from 'leastwise/testing'
import { expect } from 'vitest'
import { createJwtSigner, jobClaims, podClaims } from '../../../../test/support/jwt-issuer.ts'

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS
export const MANAGER = { directory: 'manager', listen: '127.0.0.1:4242' }
/** Every rule here has keys, so nothing is fetched from here. */
export const ISSUER = 'https://127.0.0.1:1'
export const signer = createJwtSigner('one')
export const BASE = { issuer: ISSUER, keys: signer.keys }
export const BUILDS = { ...BASE, name: 'builds', githubRepositoryId: '4711', zone: 'ci' }
export const PODS = { ...BASE, name: 'pods', kubernetes: 'jobs/runner' }

export async function clusterWith(bed: Testbed, rule: NewJoinRule) {
  const events: ManagerEvent[] = []
  const nodeEvents: NodeEvent[] = []
  const openManager = async () => await bed.openManager({ ...MANAGER, onEvent: (event) => events.push(event) })
  const manager = await openManager()
  const { cluster, audience } = await manager.joinRules.create(rule)
  const jwtWith = (more: object = {}, header: object = {}, by = signer): string =>
    by.sign({ ...jobClaims(ISSUER, audience, bed.now()), ...more }, header)
  const open = async (directory: string, jwt: () => string = jwtWith, more: Partial<RuleJoinOptions> = {}) =>
    await bed.openNode({
      directory,
      managers: [MANAGER.listen],
      join: { cluster, rule: rule.name, jwt: () => jwt(), ...more },
      onEvent: (event) => nodeEvents.push(event),
    })
  const reasons = (): readonly string[] => events.flatMap((one) => (one.event === 'join-refused' ? [one.reason] : []))
  /** Returns the reason that operators get. The worker gets the same error for each reason. */
  const refusalOf = async (jwt: () => string, more: Partial<RuleJoinOptions> = {}): Promise<string> => {
    await bed.advance(10_000)
    events.length = 0
    await expect(open('refused', jwt, more)).rejects.toThrowCode('JOIN_JWT_REJECTED')
    return reasons().join()
  }
  const workers = (): readonly string[] => manager.nodes.list({ role: 'worker' }).map(({ id }) => id)
  const pod = (uid: string) => (): string => jwtWith(podClaims(uid))
  return {
    manager,
    openManager,
    cluster,
    audience,
    events,
    nodeEvents,
    jwtWith,
    pod,
    open,
    reasons,
    refusalOf,
    workers,
  }
}
