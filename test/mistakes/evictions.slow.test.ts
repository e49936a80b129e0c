import * as identity from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { createCrl } from '../../blocks/membership/src/eviction/crl-from-evictions.ts'
import {
  isNodeEvicted,
  isSerialEvicted,
  withEvictions,
  withoutEnded,
} from '../../blocks/membership/src/eviction/eviction-set.ts'
import { withEvictionList } from '../../blocks/membership/src/eviction/eviction-view.ts'
import { mayRenew, member } from '../../blocks/membership/src/membership/member-authorizer.ts'
import { verifyEvictionList } from '../blocks/membership/support/verify-eviction-list.ts'
import {
  ca,
  clusterId,
  DAY_MS,
  delegated,
  digest,
  evictionOf,
  HOUR_MS,
  manager,
  newId,
  now,
  otherClusterId,
  rootKey,
  tamper,
  trust,
  verifier,
  viewWith,
  worker,
} from './support/cluster.ts'
import { decision } from './support/decision.ts'
import { IN_SECONDS } from './support/reasons.ts'

const { peer } = worker
const { nodeId } = peer
const view = viewWith(evictionOf(worker))
const revocationOf = (serial: string) =>
  ({ kind: 'certificate', serial, issuerKeyId: null, reason: 'superseded', at: now, until: now + DAY_MS }) as const

decision('isNodeEvicted finds an evicted node', {
  bad: { set: view.set, nodeId, now },
  good: { nodeId: newId() },
  run: (given) => !isNodeEvicted(given.set, given.nodeId, given.now),
  accepts: { 'nodeId: empty': 'unknownId' },
})

decision('withEvictions evicts a node', {
  bad: evictionOf(worker),
  good: { nodeId: newId() },
  run: (eviction) => !isNodeEvicted(viewWith(eviction).set, nodeId, now),
  more: { 'until: Infinity': { until: Infinity } },
  accepts: { 'nodeId: empty': 'unknownId', 'until: seconds': 'seconds' },
})

for (const [call, change] of Object.entries({
  withEvictions: (set: identity.EvictionSet) => withEvictions(set, [evictionOf(worker)]),
  withoutEnded: (set: identity.EvictionSet) => withoutEnded(set, now),
}))
  it(`${call} names encodeEvictionView for an eviction set that went through JSON`, () => {
    expect(() => change(JSON.parse(JSON.stringify(view.set)) as identity.EvictionSet)).toThrow('encodeEvictionView')
  })

it.each(['0ABC12', '0a:bc:12', 'abc12', '000abc12', '0xABC12', '0abc12\n'])(
  'the serial number %j is the same as 0abc12 in an eviction set',
  (spelling) => {
    expect(isSerialEvicted(viewWith(revocationOf(spelling)).set, '0abc12', now)).toBe(true)
    expect(isSerialEvicted(viewWith(revocationOf('0abc12')).set, spelling, now)).toBe(true)
    expect(isSerialEvicted(viewWith(revocationOf('abc120')).set, spelling, now)).toBe(false)
  },
)

it('a stored eviction set of release 0.10 still evicts a serial number in upper case', () => {
  const bytes = Buffer.from(
    'TFdFVksBGWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWEAAAAAAAEAAAAAA+gLvwAA' +
      'AAFjXsDXrGN6agAAAAGJbZ/Y5MA/DPXu9OHDzWyy1JjSb9fEhJGSzVsKZEXOPg==',
    'base64',
  )
  const stored = identity.decodeEvictionView(bytes, identity.parseClusterId('a'.repeat(25)), digest)
  expect(isSerialEvicted(stored.set, '0ABC12', 0)).toBe(true)
})

const fresh = { view: viewWith(), now, peer, whenStale: 'refuse' as const }
const welcome = ({ view: held, now: at, peer: caller, ...options }: typeof fresh) =>
  identity.notEvicted({ readView: () => held, now: () => at, ...options })(caller)

decision('notEvicted refuses an evicted peer', { bad: { ...fresh, view }, good: fresh, run: welcome, nested: ['view'] })

decision('notEvicted refuses each peer while the list is stale', {
  bad: { ...fresh, now: now + DAY_MS },
  good: fresh,
  run: welcome,
  nested: ['view'],
  accepts: IN_SECONDS,
})

decision("listedIssuers finds an evicted manager's intermediate", {
  bad: { readView: () => viewWith(evictionOf(manager)), now: () => now },
  good: { readView: () => view },
  run: (from) => !identity.listedIssuers(from)(delegated.chain[1]!),
})

const list = { clusterId, sequence: 4, base: 0, issuedAt: now, validUntil: now + 60_000, evictions: [] }
const signedBy = async ({ key, chain }: typeof worker) => await identity.signEvictionList(list, { signer: key, chain })
const valid = { bytes: await signedBy(manager), ...trust, view }

for (const [what, change] of Object.entries({
  'a forged list': { bytes: tamper(valid.bytes) },
  'an expired list': {
    now: now + DAY_MS,
    bytes: await identity.signEvictionList(list, { signer: rootKey, chain: [] }),
  },
  'the list of another cluster': { clusterId: otherClusterId },
  'the list of a worker': { bytes: await signedBy(delegated) },
  'the list of an evicted manager': { view: viewWith(evictionOf(manager)) },
}))
  decision(`verifyEvictionList refuses ${what}`, {
    bad: { ...valid, ...change },
    good: valid,
    run: async ({ bytes, ...options }) => await verifyEvictionList(bytes, options),
    ...('view' in change ? { reused: 'state' } : {}),
  })

decision('withEvictionList refuses an older list', {
  bad: view,
  good: { sequence: 3 },
  run: (held) => withEvictionList(held, list),
})

decision('holdEvictions refuses a list that is older than its stored view', {
  bad: { clusterId, verifier, digest, view },
  good: { view: identity.noEvictions },
  run: async (options) => await identity.holdEvictions(options).take(valid.bytes, trust),
  accepts: { 'view: omitted, undefined, null': 'optional' },
  reused: 'state',
})

decision('createCrl lists a revoked certificate', {
  bad: revocationOf(peer.serial),
  good: { at: now - DAY_MS, until: now - HOUR_MS },
  run: async (eviction) =>
    (await createCrl(ca, [eviction], { number: 1, thisUpdate: now, nextUpdate: now + HOUR_MS })).entries === 0,
})

decision('a stored event of the eviction book evicts its node', {
  bad: evictionOf(worker),
  good: { nodeId: newId() },
  run: (eviction) => {
    const { initial, evolve } = identity.evictionBook
    const book = evolve(initial, { type: 'evictions-added', evictions: [eviction], sequence: 1 })
    return !isNodeEvicted(book.set, nodeId, now)
  },
  accepts: { 'nodeId: empty': 'unknownId', 'until: seconds': 'seconds' },
})

const { initial, decide, evolve } = identity.membership
const request = { nodeId, role: 'worker', csr: worker.csr.pem, now } as const
const admitted = decide(initial, { type: 'admit', ...request, publicKeyHash: 'ab' }).reduce(evolve, initial)
const issued = { roleEpoch: 0, certificate: worker.leaf.pem, serial: peer.serial, notAfter: peer.notAfter }
const members = decide(admitted, { type: 'record-certificate', ...request, ...issued }).reduce(evolve, admitted)
const evicted = { type: 'node-evicted', nodeId, reason: 'stolen', at: now, until: now + 7 * DAY_MS } as const

for (const call of ['member', 'mayRenew'] as const)
  decision(`${call} refuses an evicted node`, {
    bad: { state: evolve(members, evicted), peer },
    good: { state: members },
    run: (given) => ({ member, mayRenew })[call](() => given.state)(given.peer),
  })

decision('a stored event of the membership evicts its node', {
  bad: evicted,
  good: { nodeId: newId() },
  run: (event) => member(() => evolve(members, event))(peer),
  accepts: { 'nodeId: empty': 'unknownId' },
})

decision('evictionsFrom keeps a node evicted until the end that its event names', {
  bad: { until: evicted.until },
  good: { until: now + HOUR_MS },
  run: ({ until }) => {
    const { set } = viewWith(...identity.evictionsFrom(members, { ...evicted, until }, now))
    return !isNodeEvicted(set, nodeId, now + DAY_MS)
  },
  accepts: { 'until: seconds': 'seconds' },
})
