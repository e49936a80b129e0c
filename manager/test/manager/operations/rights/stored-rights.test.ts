import { readFileSync } from 'node:fs'
import { lookUpEntry } from '@leastwise/base'
import { parseNodeId } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { listMadeBy } from '../../../../packages/manager/src/operations/rights/made-credentials.ts'
import { maskAnswer } from '../../../../packages/manager/src/operations/rights/mask-answers.ts'
import { staysInZone } from '../../../../packages/manager/src/operations/rights/zone-commands.ts'
import {
  buildServiceDefinitionCommands,
  parseServiceRequest,
} from '../../../../packages/manager/src/services/define-service.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../../packages/manager/src/state/cluster-decider.ts'
import { decodeEvents } from '../../../../packages/manager/src/state/events/event-kinds.ts'
import { listAuditRecords } from '../../../../packages/manager/src/state/parts/audit-trail.ts'
import { rightsOfRule } from '../../../../packages/manager/src/state/parts/identity/join-rules.ts'
import {
  isCertificateRevoked,
  isNodeOfZoneOperator,
} from '../../../../packages/manager/src/state/parts/identity/makers.ts'
import { rightsOf } from '../../../../packages/manager/src/state/parts/identity/rights.ts'
import { findTask } from '../../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { followCredentials } from '../../../../packages/manager/src/state/rights/follow-credentials.ts'
import { ownsGrant, ownsService, ownsTask } from '../../../../packages/manager/src/state/rights/zone-contents.ts'

const file = new URL('../../../vectors/cluster/operator-rights.json', import.meta.url)
const events = decodeEvents(Buffer.from((JSON.parse(readFileSync(file, 'utf8')) as { entry: string }).entry))
const stored = events.reduce(evolveCluster, emptyCluster)
const [TEAM, JOB] = [parseNodeId('a'.repeat(25)), parseNodeId('b'.repeat(25))]

describe('stored rights and makers', () => {
  it('can be read in the form of release 0.5, and stay in a snapshot', () => {
    const { rights, makers } = [...snapshotEventsOf(stored)].reduce(evolveCluster, emptyCluster)
    expect([rightsOf(rights, TEAM), rightsOf(rights, JOB)]).toEqual([{ zone: 'api' }, { readOnly: true }])
    expect([isCertificateRevoked(makers, '0a'), isNodeOfZoneOperator(makers, 'n1')]).toEqual([true, true])
  })

  it('are dropped with their credentials, but a node keeps the maker of its token', () => {
    const left = decideCluster(stored, [
      { part: 'joinRules', command: { type: 'remove', name: 'report' } },
      { part: 'operators', command: { type: 'forget', operatorIds: [TEAM] } },
    ]).reduce(evolveCluster, stored)
    const pruned = { part: 'tokens', event: { type: 'tokens-pruned', ids: ['t1' as never], at: 0 } } as const
    const { rights, makers, operators } = followCredentials(left, left, pruned)
    expect([operators.records.size, rights.size, makers.size, isNodeOfZoneOperator(makers, 'n1')]).toEqual([
      0,
      0,
      1,
      true,
    ])
  })
})

describe('stored owners and limits of release 0.6', () => {
  const { entry } = JSON.parse(readFileSync(new URL('zone-owners.json', file), 'utf8')) as { entry: string }
  const written = decodeEvents(Buffer.from(entry))
  const state = [...snapshotEventsOf(written.reduce(evolveCluster, emptyCluster))].reduce(evolveCluster, emptyCluster)

  it('stay in a snapshot, and hold without the worker', () => {
    const owners = ['api', 'pay'].map((zone) => [
      ownsTask({ state, zone }, findTask(state.tasks, 't1')!),
      ownsService({ state, zone }, 'db'),
      ownsService({ state, zone }, 'gone'),
      ownsGrant({ state, zone }, { service: 'db', zone: 'pay' }),
    ])
    expect(owners).toEqual([
      [true, true, true, false],
      [false, false, false, true],
    ])
    expect(rightsOfRule(lookUpEntry(state.joinRules.rules, 'deploy')!)).toEqual({ zone: 'api', ownZoneOnly: true })
    expect(rightsOf(state.rights, JOB)).toEqual({ readOnly: true, publishOnly: true })
    expect([{ names: ['lead'] }, { rules: ['deploy'] }].map((maker) => listMadeBy(state, maker, 0).nodes)).toEqual([
      ['n1'],
      ['n1'],
    ])
    expect([...listAuditRecords(state.audit)]).toMatchObject([{ zone: 'api', by: { run: '88' } }])
  })
})

it('a stored mark keeps a program masked after a snapshot, although no secret has its value', () => {
  const { entry } = JSON.parse(readFileSync(new URL('secret-programs.json', file), 'utf8')) as { entry: string }
  const written = decodeEvents(Buffer.from(entry)).reduce(evolveCluster, emptyCluster)
  const state = [...snapshotEventsOf(written)].reduce(evolveCluster, emptyCluster)
  const command = ['Xk3vQ9pLm2Zr8Tn4']
  const answer = [
    { id: 't1', command },
    { name: 'db', command },
  ]
  expect(maskAnswer(() => state, undefined, answer)).toMatchObject([{ command: ['***'] }, { command: ['***'] }])
})

describe("the check of a commit by a zone's operator", () => {
  it('refuses the name and the volume that a removed service has left outside the zone', async () => {
    const create = buildServiceDefinitionCommands(
      emptyCluster,
      await parseServiceRequest({ name: 'db', zone: 'api', handler: 'db' }),
      0,
    )
    const volume = { service: 'db', nodeId: 'n2' }
    const state = evolveCluster(emptyCluster, { part: 'volumes', event: { type: 'volume-added', ...volume } })
    expect(staysInZone({ state: emptyCluster, zone: 'api' }, create)).toBe(true)
    expect(staysInZone({ state, zone: 'api' }, create)).toBe(false)
    expect(
      staysInZone({ state, zone: 'api' }, [{ part: 'volumes', command: { type: 'volume-forgotten', ...volume } }]),
    ).toBe(false)
  })

  it('refuses a part of the state that has no rule', () => {
    expect(
      staysInZone({ state: stored, zone: 'api' }, [{ part: 'operators', command: { type: 'prune', now: 0 } }]),
    ).toBe(false)
  })
})
