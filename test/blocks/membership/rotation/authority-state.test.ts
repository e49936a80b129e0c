import {
  type AuthorityCommand,
  type AuthorityEvent,
  type AuthorityState,
  allowShortLifetime,
  clusterAuthority,
  DEFAULT_LIFETIME_MS,
} from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it } from 'vitest'
import { authorityEvents } from '../../../../blocks/membership/src/rotation/authority-state.ts'
import { MIN_LIFETIME_MS } from '../../../../packages/identity/src/issuing/lifetime.ts'
import { type TestCluster, testCluster } from '../../../support/test-authority.ts'

let cluster: TestCluster
let leaf: string
let found: AuthorityCommand & { type: 'found' }
beforeAll(async () => {
  cluster = await testCluster()
  leaf = (await cluster.issue()).certificate.pem
  const { clusterId, root, rootKey, now } = cluster
  found = { type: 'found', clusterId, certificate: root.pem, privateKey: rootKey, lifetimeMs: DEFAULT_LIFETIME_MS, now }
})

const apply = (...commands: readonly AuthorityCommand[]): AuthorityState =>
  commands.reduce(
    (state, command) => clusterAuthority.decide(state, command).reduce(clusterAuthority.evolve, state),
    clusterAuthority.initial,
  )

describe('founding a cluster authority', () => {
  it('gives the cluster its first root and settings', () => {
    const { clusterId, certificate, now } = found
    expect(apply(found)).toEqual({
      phase: 'stable',
      clusterId,
      foundedAt: now,
      roots: [{ certificate, privateKey: cluster.rootKey }],
      lifetimeMs: DEFAULT_LIFETIME_MS,
      aims: 0,
      bridges: [],
      rotation: null,
    })
  })

  it('keeps a copy of the key, so that the caller may wipe its own', () => {
    const mine = cluster.rootKey.slice()
    const state = apply({ ...found, privateKey: mine })
    mine.fill(0)
    expect(state.phase === 'stable' && state.roots[0].privateKey).toEqual(cluster.rootKey)
  })

  it('accepts a root without a private key, for a key that is stored elsewhere', () => {
    const state = apply({ ...found, privateKey: null })
    expect(state.phase === 'stable' && state.roots[0].privateKey).toBeNull()
  })

  it('is refused if the cluster exists already', () => {
    expect(() => clusterAuthority.decide(apply(found), found)).toThrowCode('CLUSTER_EXISTS')
  })

  it('accepts only a CA certificate', () => {
    expect(() => apply({ ...found, certificate: leaf })).toThrowCode('AUTHORITY_UNFIT')
    expect(() => apply({ ...found, certificate: 'nothing of the kind' })).toThrowCode('CERTIFICATE_MALFORMED')
  })
})

describe('the lifetime of node certificates', () => {
  const set = (lifetimeMs: number): AuthorityCommand & { type: 'set-lifetime' } => ({
    type: 'set-lifetime',
    lifetimeMs,
  })

  it('changes at once, and setting the same value again gives no event', () => {
    const state = apply(found, set(MIN_LIFETIME_MS))
    expect(state.phase === 'stable' && state.lifetimeMs).toBe(MIN_LIFETIME_MS)
    expect(clusterAuthority.decide(state, set(MIN_LIFETIME_MS))).toEqual([])
  })

  it('is at least an hour, and at most the lifetime of the root', () => {
    const life = cluster.root.notAfter - cluster.root.notBefore
    expect(() => apply(found, set(MIN_LIFETIME_MS - 1))).toThrowCode('LIFETIME_TOO_SHORT')
    expect(() => apply({ ...found, lifetimeMs: MIN_LIFETIME_MS - 1 })).toThrowCode('LIFETIME_TOO_SHORT')
    expect(() => apply(found, set(life + 1))).toThrowCode('LIFETIME_EXCEEDS_ISSUER')
    expect(() => apply(found, set(life))).not.toThrow()
    expect(() => apply(found, { ...set(1000), [allowShortLifetime]: true })).not.toThrow()
    for (const wrong of [0, -1, 1.5, Number.NaN, Infinity]) expect(() => apply(found, set(wrong))).toThrow(RangeError)
  })

  it('cannot be set before the cluster is founded', () => {
    expect(() => apply(set(MIN_LIFETIME_MS))).toThrowCode('CLUSTER_MISSING')
  })
})

it('the state of the authority is rebuilt from the events of its snapshot', () => {
  const first = clusterAuthority.decide(clusterAuthority.initial, found)
  const log: readonly AuthorityEvent[] = [...first, { type: 'lifetime-set', lifetimeMs: 2 * MIN_LIFETIME_MS }]
  const state = log.reduce(clusterAuthority.evolve, clusterAuthority.initial)
  expect(authorityEvents(state).reduce(clusterAuthority.evolve, clusterAuthority.initial)).toEqual(state)
  expect(authorityEvents(clusterAuthority.initial)).toEqual([])
})
