import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { listConnectionWarnings } from '../../../packages/manager/src/operations/health/connection-warnings.ts'

const warningsAt = (nodes: number, connections: number, fileLimit?: () => number) =>
  listConnectionWarnings({ connectionUse: () => ({ nodes, connections, maxConnections: 10_000 }) }, fileLimit)

describe('the warning connections-high', () => {
  it('begins when the nodes take 80 % of maxConnections', () => {
    expect(warningsAt(7999, 9000, () => Infinity)).toEqual([])
    expect(warningsAt(8000, 8000, () => Infinity)).toEqual([
      { kind: 'connections-high', count: 8000, some: ['maxConnections 10000'] },
    ])
  })

  it("begins when the connections take 80 % of the process's limit of open files", () => {
    expect(warningsAt(800, 819, () => 1024)).toEqual([])
    expect(warningsAt(800, 820, () => 1024)).toMatchObject([{ count: 800, some: ['open files 1024'] }])
  })

  it('reads the limit of open files from the system', requires('Linux'), () => {
    expect(warningsAt(1, 2 ** 40)).toMatchObject([{ some: [expect.stringMatching(/^open files \d+$/)] }])
  })
})
