import * as identity from 'leastwise/identity/parts'
import * as secrets from 'leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'
import { isNodeEvicted } from '../../blocks/membership/src/eviction/eviction-set.ts'
import { member } from '../../blocks/membership/src/membership/member-authorizer.ts'
import { membershipEvents } from '../../blocks/membership/src/membership/membership.ts'
import { evictionFromOperator } from '../../blocks/membership/src/operator/operators.ts'
import { DAY_MS, evictionOf, now, viewWith, worker } from './support/cluster.ts'

type Column = (value: unknown) => unknown

const isTime = (value: unknown): value is number => typeof value === 'number' && value > 1e12
const isScalar = (value: unknown): value is boolean | number => ['boolean', 'number'].includes(typeof value)

const STORES: Record<string, Column> = {
  'numbers and booleans as text': (value) => (isScalar(value) ? String(value) : value),
  'numbers and booleans as bigints': (value) => (isScalar(value) ? BigInt(value) : value),
  'booleans as numbers': (value) => (isScalar(value) ? Number(value) : value),
  'times as dates': (value) => (isTime(value) ? new Date(value) : value),
  'times as ISO text': (value) => (isTime(value) ? new Date(value).toISOString() : value),
  'no nulls': (value) => value ?? undefined,
}

function through(column: Column, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => through(column, item))
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return column(value)
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, through(column, field)]))
}

/** Decides the commands in order, and returns all their events. */
function eventsOf<State, Command, Event>(
  { initial, decide, evolve }: identity.Decider<State, Command, Event>,
  commands: readonly NoInfer<Command>[],
): Event[] {
  const events: Event[] = []
  for (const command of commands) events.push(...decide(events.reduce(evolve, initial), command))
  return events
}

const { secretCatalogue } = secrets
const catalogueOf = (events: secrets.SecretCatalogueEvent[]) =>
  events.reduce(secretCatalogue.evolve, secretCatalogue.initial)
const create = { type: 'create', id: 'db', name: 'db', value: Buffer.from('leaked'), labels: {}, now } as const
const update = { type: 'update', id: 'db', value: Buffer.from('new'), expiresAt: now + DAY_MS, keep: 3, now } as const
const pinned = { secretId: 'db', target: 'db', uid: null, gid: 7, mode: 0o400, version: 1 }

const { membership } = identity
const membersOf = (events: identity.MembershipEvent[]) => events.reduce(membership.evolve, membership.initial)
const { nodeId, serial, notAfter } = worker.peer
const replaced = eventsOf(membership, [
  { type: 'admit', nodeId, role: 'worker', csr: 'first', publicKeyHash: 'aa', now },
  { type: 'record-certificate', nodeId, csr: 'first', certificate: 'first', serial, notAfter, now },
  { type: 'renew', nodeId, csr: 'second', publicKeyHash: 'bb', by: { serial, notAfter } },
  { type: 'record-certificate', nodeId, csr: 'second', certificate: 'second', serial: '02', notAfter, now },
  { type: 'use-certificate', nodeId, certificate: { serial: '02', notAfter }, exposed: true },
])

describe.each(Object.entries(STORES))('with a store that returns %s', (_, column) => {
  const stored = <Value>(value: Value) => through(column, value) as Value

  it.each<[string, secrets.SecretCatalogueCommand]>([
    ['a retired value', { type: 'retire', id: 'db', valueVersion: 1, now }],
    ['a rollback', { type: 'rollback', id: 'db', now }],
    ['the next value of a rotation', { ...update, value: Buffer.from('next'), next: true }],
    ['a pinned version', { type: 'grant', taskId: '7', nodeId, references: [pinned] }],
  ])('the events and the snapshot of a catalogue restore %s', (_what, command) => {
    const events = eventsOf(secretCatalogue, [create, update, command])
    const snapshot = [...secrets.catalogueHistory(catalogueOf(events))]
    for (const rows of [events, snapshot])
      expect([...secrets.catalogueHistory(catalogueOf(stored(rows)))]).toEqual(snapshot)
  })

  it('a membership refuses and revokes an exposed certificate once its successor is in use', () => {
    const rows = stored(replaced)
    const before = membersOf(rows.slice(0, -1))
    member(() => before)(worker.peer)
    expect(() => member(() => membersOf(rows))(worker.peer)).toThrowCode('PEER_UNKNOWN')
    expect(identity.evictionsFrom(before, rows.at(-1)!, now)).toMatchObject([{ serial, until: notAfter + 7 * DAY_MS }])
  })

  it("an eviction outlasts the node's certificates, after events and after a snapshot", () => {
    for (const rows of [replaced, [...membershipEvents(membersOf(replaced))]]) {
      const before = membersOf(stored(rows))
      const [event] = stored(membership.decide(before, { type: 'evict', nodeId, reason: 'stolen', now }))
      const end = { until: notAfter + 7 * DAY_MS }
      expect(identity.evictionsFrom(before, event!, now)).toMatchObject([end, end])
    }
  })
})

it.each([null, '', 'soon'])('a membership never prunes an eviction with the end %j', (until) => {
  const event = { type: 'node-evicted', nodeId, reason: 'stolen', at: now, until } as unknown
  expect(membership.decide(membersOf([event as identity.MembershipEvent]), { type: 'prune', now })).toEqual([])
})

it('evictionFromOperator refuses an event that has lost its end', () => {
  const event = { type: 'operator-evicted', operatorId: nodeId, reason: 'left', at: now, until: null } as unknown
  expect(() => evictionFromOperator(event as identity.OperatorEvent)).toThrow('until must be a number')
})

it('an eviction set whose buckets have returned as bytes names encodeEvictionView', () => {
  const { size, buckets } = viewWith(evictionOf(worker)).set
  const rows = buckets.rows.map((row) => row?.map((words) => words && Buffer.from(Uint32Array.from(words).buffer)))
  const set = { size, buckets: { rows } } as unknown as identity.EvictionSet
  expect(() => isNodeEvicted(set, nodeId, now)).toThrow('encodeEvictionView')
})
