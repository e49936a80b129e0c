// `SEED=NUMBER HISTORIES=500` tries other and more histories.
import { expect, it } from 'vitest'
import { ClusterHistory } from '../support/cluster-history.ts'

const firstSeed = Number(process.env['SEED'] ?? 1)
const seeds = Array.from({ length: Number(process.env['HISTORIES'] ?? 10) }, (_, offset) => firstSeed + offset)
const outcomes = new Set<string>()

it.each(seeds)('in history %i, replicas agree, evicted nodes stay out, and honest nodes stay in', async (seed) => {
  const history = new ClusterHistory(seed)
  await history.run(100)
  for (const outcome of history.log.outcomes) outcomes.add(outcome)
})

it('the histories have reached each event and the refusals of late commands', () => {
  const events = ['root-added', 'root-confirmed', 'rotation-finished', 'node-evicted', 'cluster-pruned']
  const refusals = ['CSR_SUPERSEDED', 'ROTATION_INCOMPLETE', 'ROTATION_PHASE', 'NODE_UNKNOWN', 'PEER_UNKNOWN']
  expect([...outcomes]).toEqual(expect.arrayContaining([...events, ...refusals, 'NODE_EVICTED']))
})
