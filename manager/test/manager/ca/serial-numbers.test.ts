import { expect, it } from 'vitest'
import { testNodeId } from '../../../../test/support/test-authority.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'

const NOW = Date.UTC(2026, 10, 21)
const [node, other] = [testNodeId(1), testNodeId(2)]

it('a node and an operator never get certificates with the same serial number', () => {
  const ofNode = (nodeId: typeof node, serial: string): readonly ClusterCommand[] => [
    {
      part: 'membership',
      command: { type: 'admit', nodeId, role: 'worker', csr: nodeId, publicKeyHash: nodeId, now: NOW },
    },
    {
      part: 'membership',
      command: { type: 'record-certificate', nodeId, csr: nodeId, certificate: 'pem', serial, notAfter: NOW + 1 },
    },
  ]
  const ofOperator = (serial: string): readonly ClusterCommand[] => [
    { part: 'operators', command: { type: 'admit', operatorId: testNodeId(9), name: 'ann', now: NOW } },
    {
      part: 'operators',
      command: { type: 'record-certificate', operatorId: testNodeId(9), serial, notAfter: NOW + 1 },
    },
  ]
  expect(() => decideCluster(emptyCluster, [...ofNode(node, '0a'), ...ofOperator('0a')])).toThrowCode(
    'ISSUED_SERIAL_REPEATED',
  )
  expect(() => decideCluster(emptyCluster, [...ofOperator('0a'), ...ofNode(node, '0a')])).toThrowCode(
    'ISSUED_SERIAL_REPEATED',
  )
  const state = decideCluster(emptyCluster, [...ofNode(node, '0a'), ...ofOperator('0b')]).reduce(
    evolveCluster,
    emptyCluster,
  )
  const evict: ClusterCommand = {
    part: 'operators',
    command: { type: 'evict', operatorId: testNodeId(9), reason: '', now: NOW },
  }
  const without = decideCluster(state, [evict]).reduce(evolveCluster, state)
  expect(() => decideCluster(without, ofNode(other, '0b'))).toThrowCode('ISSUED_SERIAL_REPEATED')
  expect(decideCluster(without, ofNode(other, '0c'))).toHaveLength(2)
})
