import { expect, it } from 'vitest'
import { formatWarning } from '../../packages/cli/src/commands/overview-command.ts'
import { describeRootRotation } from '../../packages/cli/src/output/root-in-words.ts'

it.each([
  ['nodes-waiting', '1 node waits for', '2 nodes wait for'],
  ['nodes-lost', 'Start it again', 'Start each again'],
  ['secrets-ending', 'Give it a new value', 'Give each a new value'],
  ['removals-reported', 'If you have made it in', 'If you have made each in'],
] as const)('the words of the warning %s agree with its count', (kind, one, two) => {
  expect(formatWarning({ kind, count: 1, some: ['a'], at: 1000 }, 0)).toContain(one)
  expect(formatWarning({ kind, count: 2, some: ['a', 'b'], at: 1000 }, 0)).toContain(two)
})

it.each([
  [1, 1, '1 of 1 node has renewed.'],
  [1, 3, '1 of 3 nodes has renewed.'],
  [2, 3, '2 of 3 nodes have renewed.'],
])('the progress of a root rotation agrees with %i of %i nodes', (converged, affected, words) => {
  const counts = { affected, converged, remaining: affected - converged, etaMs: null, pacePerSecond: 30 }
  const root = { phase: 'reissuing', abort: 'reverts', ...counts, stragglers: [], blockers: [] } as const
  expect(describeRootRotation(root, { instant: String })).toContain(words)
})

it.each([
  ['unknown', 'no node has joined this one. If'],
  ['vfgkpn7tce3c9wfgy2q6c6l99', 'no node has joined this one. Their cluster is vfgkpn7tce3c9wfgy2q6c6l99. If'],
])('the warning of calls from the cluster "%s" names only a known id', (id, words) => {
  expect(formatWarning({ kind: 'other-cluster', count: 1, some: [id] }, 0)).toContain(words)
})

it.each([
  ['dead-nodes', 3, /node rm: n0, n1, n2$/],
  ['dead-nodes', 400, /node rm: n0, n1, n2 and 397 more \(--json has all\)$/],
  ['too-many-stragglers', 400, /node rm: n0, n1, n2 and 397 more \(--json has all\)$/],
] as const)('the line for %s names at most three of %i nodes', (code, count, words) => {
  const nodes = Array.from({ length: count }, (_, at) => `n${at}`)
  const counts = { affected: count, converged: 0, remaining: count, etaMs: null, pacePerSecond: 30 }
  const blockers = [{ code, fatal: true, nodes, until: null }]
  const root = { phase: 'reissuing', abort: 'reverts', ...counts, stragglers: [], blockers } as const
  expect(describeRootRotation(root, { instant: String }).at(-1)).toMatch(words)
})
