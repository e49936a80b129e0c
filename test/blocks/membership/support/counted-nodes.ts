import { type Membership, membership, type NodeRecord } from 'leastwise/identity/parts'
import { withEntry } from '../../../../blocks/membership/src/collections/sharded-map.ts'
import { testNodeId } from '../../../support/test-authority.ts'
import { DAY_MS } from './rotation-support.ts'

export const NODES = 10_000
export const NOW = Date.UTC(2026, 11, 1)

export const nodeIds = Array.from({ length: NODES }, (_, number) => testNodeId(number))
let looks = 0

/** Returns a node record that counts the reads of its `admittedAt` and `notAfter`. */
export const counting = (number: number, change: Partial<NodeRecord> = {}): NodeRecord => {
  const facts = { nodeId: testNodeId(number), role: 'worker', roleEpoch: 0, availability: 'active' } as const
  const issued = { status: 'issued', csr: 'csr', publicKeyHash: 'key', certificate: 'pem', serial: '01' } as const
  const ends = { notAfter: NOW + 90 * DAY_MS, latestNotAfter: NOW + 90 * DAY_MS, certificates: [] }
  const record: NodeRecord = { ...facts, ...issued, ...ends, admittedAt: NOW + number, ...change }
  return new Proxy(record, {
    get: (target, name) => {
      if (name === 'admittedAt' || name === 'notAfter') looks += 1
      return target[name as keyof NodeRecord]
    },
  })
}

export const withRecord = ({ nodes, evictions }: Membership, record: NodeRecord): Membership => ({
  nodes: withEntry(nodes, record.nodeId, record),
  evictions,
})

/** Returns the number of counted reads that `run` makes. */
export const looksOf = (run: () => void): number => {
  looks = 0
  run()
  return looks
}

/** Returns a new membership with all nodes. */
export const allNodes = (): Membership =>
  nodeIds.reduce((state, _, number) => withRecord(state, counting(number)), membership.initial)
