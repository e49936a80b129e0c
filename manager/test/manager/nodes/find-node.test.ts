import { parseNodeId } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { findNode } from '../../../packages/manager/src/nodes/find-node.ts'
import { emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'

const idOf = (beginning: string): string => beginning.padEnd(25, '0')

const admitted = (state: ClusterState, beginning: string, role: 'manager' | 'worker'): ClusterState =>
  evolveCluster(state, {
    part: 'membership',
    event: {
      type: 'node-admitted',
      ...{ nodeId: parseNodeId(idOf(beginning)), role, csr: '', publicKeyHash: 'a'.repeat(64), availability: 'active' },
      at: 1,
    },
  })

describe('findNode', () => {
  const state = admitted(admitted(admitted(emptyCluster, 'abcd1', 'worker'), 'abcd2', 'manager'), 'efgh', 'worker')
  const found = (given: string, role?: 'manager' | 'worker'): string =>
    findNode(state, given, role === undefined ? {} : { role }).nodeId

  it('finds a node by its id, or by a unique prefix of at least four characters', () => {
    expect(found(idOf('abcd1'))).toBe(idOf('abcd1'))
    expect(found('abcd1')).toBe(idOf('abcd1'))
    expect(found('efgh')).toBe(idOf('efgh'))
    for (const given of ['abcd', 'efg', 'zzzz', '', idOf('zzzz')]) expect(() => found(given)).toThrowCode('NOT_FOUND')
  })

  it('finds only nodes of the wanted role, even if the prefix also matches other nodes', () => {
    expect(found('abcd', 'worker')).toBe(idOf('abcd1'))
    expect(() => found(idOf('abcd2'), 'worker')).toThrowCode('NOT_FOUND')
  })

  it('refuses a host name, and gives the id of the matching node in the error', () => {
    const hosts: Readonly<Record<string, string>> = { [idOf('abcd1')]: 'db', [idOf('efgh')]: 'web' }
    const presence = { seen: (id: string) => ({ host: hosts[id] ?? null, heardAt: null }) }
    expect(() => findNode(state, 'db', { presence, role: 'worker' })).toThrow(`that of ${idOf('abcd1')}`)
    expect(() => findNode(state, 'db', { presence, role: 'manager' })).toThrow('no manager has this id')
    expect(() => findNode(state, 'other', { presence })).toThrow('no node has this id')
  })
})
