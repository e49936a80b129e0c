import {
  type AnyOperation,
  createToken,
  findBlastRadius,
  inspectService,
  type OperatorRights,
  readMetrics,
  readServiceOutput,
  readTaskCa,
  removeTask,
  runTask,
} from '@leastwise/contract'
import { parseNodeId, parseZone } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { limitCaller } from '../../../../packages/manager/src/operations/rights/limit-caller.ts'
import { decideCluster, evolveCluster } from '../../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import { NODES, now, to, twoZones } from './two-zones.ts'

/** Returns the check that runs before the handler of an operation. */
const checkOf =
  (rights: OperatorRights, operation: AnyOperation, input: object, state: ClusterState = twoZones) =>
  (): void =>
    limitCaller({ by: { kind: 'program' } }, rights, () => state).admit?.(operation, input)

const stateAfter = (command: ClusterCommand): ClusterState =>
  decideCluster(twoZones, [command]).reduce(evolveCluster, twoZones)

const admitWorker = (id: string, zone: string): ClusterCommand =>
  to('membership', {
    type: 'admit',
    nodeId: parseNodeId(id),
    role: 'worker',
    zone: parseZone(zone),
    csr: id,
    publicKeyHash: id,
    now,
  })

const ZONE = { zone: 'own' }
const READ_ONLY = { readOnly: true }
const OWN_ZONE_ONLY = { ...ZONE, ownZoneOnly: true }

describe.each<OperatorRights>([READ_ONLY, ZONE])('the check of a request of an operator with %o', (rights) => {
  it('lets it see the blast radius of a node, but not act on it', () => {
    expect(checkOf(rights, findBlastRadius, { id: NODES.own, change: false })).not.toThrow()
    expect(checkOf(rights, findBlastRadius, { id: NODES.own, change: true })).toThrowCode('NOT_ALLOWED')
  })

  it('lets it read the CA of tasks only if that call creates no keys', () => {
    const key = Uint8Array.of(1)
    const keySet = { id: 'key', jwtKey: key, jwk: { n: '', e: '' }, caKey: key, caCertificate: '' }
    const withKeys = stateAfter(to('taskKeys', { type: 'replace', current: keySet, next: keySet, now }))
    expect(checkOf(rights, readTaskCa, {}, withKeys)).not.toThrow()
    expect(checkOf(rights, readTaskCa, {})).toThrowCode('NOT_ALLOWED')
  })
})

describe('the check of a request of a read-only operator', () => {
  it('refuses an operation of a zone, and names that operation', () => {
    const check = checkOf(READ_ONLY, removeTask, { id: 'own' })
    expect(check).toThrowCode('NOT_ALLOWED')
    expect(check).toThrow('a read-only operator may not call task/rm')
  })
})

describe("the check of a request of a zone's operator", () => {
  it.each<readonly [string, AnyOperation, object, object]>([
    ['a token for another zone', createToken, { zone: 'own' }, { zone: 'other' }],
    ['a token with a label', createToken, { labels: {} }, { labels: { disk: 'fast' } }],
    ['the output of a service of another zone', readServiceOutput, { name: 'own' }, { name: 'other' }],
    [
      'an unused task key on a node of another zone',
      runTask,
      { key: 'unused', nodeId: NODES.own },
      { key: 'unused', nodeId: NODES.other },
    ],
  ])('refuses %s', (_what, operation, allowed, refused) => {
    expect(checkOf(ZONE, operation, allowed)).not.toThrow()
    expect(checkOf(ZONE, operation, refused)).toThrowCode('NOT_ALLOWED')
  })
})

describe('the check of a request of an operator that sees only its own zone', () => {
  it('refuses an operation that is about all zones', () => {
    expect(checkOf(ZONE, readMetrics, {})).not.toThrow()
    expect(checkOf(OWN_ZONE_ONLY, readMetrics, {})).toThrowCode('NOT_ALLOWED')
  })

  it('treats a service of another zone like an unknown one', () => {
    expect(checkOf(OWN_ZONE_ONLY, inspectService, { name: 'own' })).not.toThrow()
    for (const name of ['other', 'unknown'])
      expect(checkOf(OWN_ZONE_ONLY, inspectService, { name })).toThrowCode('NOT_FOUND')
  })

  it('finds no node of another zone, neither by its id nor by a prefix, and passes the id of a removed node', () => {
    for (const nodeId of [NODES.own, NODES.removed]) expect(checkOf(OWN_ZONE_ONLY, runTask, { nodeId })).not.toThrow()
    const nodeId = 'f'.repeat(25)
    const state = stateAfter(admitWorker(nodeId, 'other'))
    for (const given of [nodeId, 'ffff'])
      expect(checkOf(OWN_ZONE_ONLY, runTask, { nodeId: given }, state)).toThrowCode('NOT_FOUND')
  })

  it('refuses a prefix of two nodes of the zone, and ignores the nodes of other zones', () => {
    const prefix = NODES.own.slice(0, -1)
    const checkWithNodeIn = (zone: string) =>
      checkOf(OWN_ZONE_ONLY, findBlastRadius, { id: prefix }, stateAfter(admitWorker(`${prefix}z`, zone)))
    expect(checkWithNodeIn('other')).not.toThrow()
    expect(checkWithNodeIn('own')).toThrowCode('NOT_FOUND')
  })
})
