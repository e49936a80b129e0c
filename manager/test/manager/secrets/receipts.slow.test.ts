import * as fc from 'fast-check'
import type { SecretReport } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { generateSignedHistory, verifySignedHistory } from '../../../packages/manager/src/keys/signed-history.ts'
import {
  buildSecretReportCommands,
  expandReportsAboutAllSecrets,
} from '../../../packages/manager/src/secrets/take-reports.ts'
import {
  decideCluster,
  emptyCluster,
  evolveCluster,
  snapshotEventsOf,
} from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { decodeEvents } from '../../../packages/manager/src/state/events/event-kinds.ts'
import { encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import {
  listStoredReceipts,
  MAX_RECEIPTS,
  receiptsStatePart,
} from '../../../packages/manager/src/state/parts/secrets/receipt-book.ts'
import { createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'

const NODE = nodeId(1)
const after = (state: ClusterState, ...orders: readonly ClusterCommand[]): ClusterState =>
  decideCluster(state, orders).reduce(evolveCluster, state)
const reportOf = (state: SecretReport['state'], more: Partial<SecretReport> = {}): SecretReport => ({
  ...{ taskId: 't1', secretId: 's1', version: 1, state, at: 5, reason: '' },
  ...more,
})
const told = (state: ClusterState, reports: readonly SecretReport[], node = NODE): ClusterState =>
  after(state, ...buildSecretReportCommands(state, node, reports, 9))
const linesOf = ({ receipts }: ClusterState) =>
  [...listStoredReceipts(receipts)].map(({ state, taskId = '-', version }) => `${state} ${taskId} ${version}`)

const running = after(emptyCluster, createSecretWithId('s1', 'db'), ...runTask('t1', 's1', NODE))

describe('delivery receipts for secrets', () => {
  it('each delivery step of a secret gets one receipt, however often the node reports the step', () => {
    const steps = [reportOf('held'), reportOf('taken'), reportOf('held'), reportOf('taken')]
    const held = told(told(running, steps), steps)
    expect(linesOf(held)).toEqual(['granted t1 1', 'held t1 1', 'taken t1 1'])
    const wiped = told(held, [reportOf('wiped'), ...steps, reportOf('wiped')])
    expect(linesOf(wiped)).toEqual(['granted t1 1', 'held t1 1', 'taken t1 1', 'wiped t1 1'])
    expect([...listStoredReceipts(wiped.receipts)][1]).toEqual({
      ...{ number: 2, at: 9, state: 'held', secretId: 's1', secret: 'x', version: 1 },
      ...{ taskId: 't1', nodeId: NODE, nodeAt: 5 },
    })
  })

  it("a node's report creates no receipt if it names another node's task, a secret that the task lacks, or an unknown secret version", () => {
    const others = [
      told(running, [reportOf('held')], nodeId(2)),
      told(running, [reportOf('held', { secretId: 's2' }), reportOf('held', { taskId: 't2' })]),
      told(running, [reportOf('held', { version: 2 }), reportOf('wiped', { secretId: 's1.t2' })]),
      told(running, [reportOf('held', { secretId: 's1.t1.t1' }), reportOf('held', { secretId: '' })]),
    ]
    for (const state of others) expect(linesOf(state)).toEqual(['granted t1 1'])
  })

  it("for a removed task, a node's report creates a receipt only if the report says that the secret was wiped", () => {
    const removed = after(told(running, [reportOf('held')]), {
      part: 'tasks',
      command: { type: 'remove', id: 't1' },
    })
    const late = told(removed, [reportOf('taken'), reportOf('wiped'), reportOf('held')])
    expect(linesOf(late)).toEqual(['granted t1 1', 'held t1 1', 'wiped t1 1'])
    expect([late.receipts.tasks.size, late.receipts.gone.places.size]).toEqual([0, 0])
    const gone = after(removed, ...runTask('t2', 's1', NODE), {
      part: 'tasks',
      command: { type: 'forget-node', nodeId: NODE, now: 9 },
    })
    expect([gone.receipts.tasks.size, gone.receipts.gone.places.size]).toEqual([0, 0])
  })

  it('a report that all secrets of a task were wiped creates one receipt per secret, even after the task is removed', () => {
    const held = told(running, [reportOf('held'), reportOf('held', { secretId: 's1.t1' })])
    for (const state of [held, after(held, { part: 'tasks', command: { type: 'remove', id: 't1' } })]) {
      const reports = expandReportsAboutAllSecrets(state, [reportOf('wiped', { secretId: 'all' })])
      expect(linesOf(told(state, reports)).slice(3)).toEqual(['wiped t1 1', 'wiped t1 1'])
      expect(linesOf(told(state, reports, nodeId(2)))).toHaveLength(3)
    }
  })

  it('a new version of a secret gets a receipt for every task that has the secret', () => {
    const update = { type: 'update', id: 's1', value: new Uint8Array([9]), now: 8 } as const
    const updated = after(told(running, [reportOf('held'), reportOf('taken')]), { part: 'secrets', command: update })
    const two = { version: 2 }
    const taken = told(updated, [reportOf('held', two), reportOf('taken', two), reportOf('wiped')])
    expect(linesOf(taken).slice(3)).toEqual(['granted - 2', 'held t1 2', 'taken t1 2', 'wiped t1 1'])
    // What was given up once does not come back, and there is no third version.
    expect(linesOf(told(taken, [reportOf('held'), reportOf('held', { version: 3 })]))).toHaveLength(7)
    const own = told(taken, [reportOf('held', { secretId: 's1.t1' })])
    expect([...listStoredReceipts(own.receipts)].at(-1)).toMatchObject({ secretId: 's1', version: 1, pinned: true })
  })

  it('one node cannot create an unlimited number of receipts', async () => {
    const report = fc.record({
      taskId: fc.constantFrom('t1', 't2', 't3'),
      secretId: fc.constantFrom('s1', 's1.t1', 's1.t2', 's2'),
      version: fc.integer({ min: 1, max: 3 }),
      state: fc.constantFrom('held', 'taken', 'wiped', 'refused'),
      at: fc.integer(),
      reason: fc.string({ maxLength: 400 }),
    }) as fc.Arbitrary<SecretReport>
    await fc.assert(
      fc.property(fc.array(report, { maxLength: 200 }), (reports) => {
        const state = told(after(running, ...runTask('t2', 's1', NODE)), reports)
        // Two tasks that have one version, pinned or not, and four things to say of each.
        expect(state.receipts.next - 1).toBeLessThanOrEqual(2 + 2 * 2 * 4)
        const restored = decodeEvents(encodePlainData([...snapshotEventsOf(state)])).reduce(evolveCluster, emptyCluster)
        expect(restored.receipts).toEqual(state.receipts)
      }),
      { numRuns: 40 },
    )
  })
})

describe('an exported receipts file', async () => {
  const { clusterId, identity, nodeId: managerId } = await createNewCluster(Date.now())
  const signer = { clusterId, identity, now: Date.now() }
  const fileOf = ({ receipts }: Pick<ClusterState, 'receipts'>): string =>
    [...generateSignedHistory('receipts', receipts, listStoredReceipts(receipts), signer)]
      .map((line) => `${JSON.stringify(line)}\n`)
      .join('')
  const full = told(running, [reportOf('held'), reportOf('taken'), reportOf('wiped')])
  const good = fileOf(full)

  it('verification shows which manager signed the file, and that no receipt is missing', async () => {
    const check = await verifySignedHistory('receipts', good, identity.trustBundle)
    expect(check).toMatchObject({ clusterId, managerId, first: 1, last: 4, signedAt: signer.now })
    const fromWindows = `\uFEFF${good.replaceAll('\n', '\r\n')}\r\n`
    expect(await verifySignedHistory('receipts', fromWindows, identity.trustBundle)).toEqual(check)
    expect(await verifySignedHistory('receipts', fileOf(emptyCluster), identity.trustBundle)).toMatchObject({
      first: 1,
      last: 0,
    })
  })

  it('verification detects a signed file that does not continue the hash chain of an earlier file', async () => {
    const { hash } = await verifySignedHistory(
      'receipts',
      fileOf(told(running, [reportOf('held')])),
      identity.trustBundle,
    )
    expect(await verifySignedHistory('receipts', good, identity.trustBundle, hash)).toMatchObject({ last: 4 })
    const other = fileOf(told(running, [reportOf('taken'), reportOf('wiped')]))
    await expect(verifySignedHistory('receipts', other, identity.trustBundle, hash)).rejects.toThrowCode(
      'RECEIPTS_ALTERED',
    )
  })

  it('verification fails if the file was modified, or was signed by another cluster', async () => {
    const lines = good.split('\n')
    const without = (at: number): string => lines.toSpliced(at, 1).join('\n')
    const changes = [
      ...lines.slice(0, -1).map((_, at) => without(at)),
      good.replace('"held"', '"taken"'),
      good.replace('"version":1', '"version":2'),
      good.replace('"version":1', '"version":9,"version":1'),
      good.replace(/"first":1/, '"first":0'),
      good.replace(/"signedAt":\d/, '"signedAt":2'),
      good.replace('"signature":"', '"signature":"A'),
      good.slice(0, -20),
      [lines[0], lines[2], lines[1], ...lines.slice(3)].join('\n'),
      '',
      '{}\n{}',
      'null\n[]\n7',
    ]
    for (const text of changes)
      await expect(verifySignedHistory('receipts', text, identity.trustBundle), text).rejects.toThrowCode(
        'RECEIPTS_ALTERED',
      )
    const other = await createNewCluster(Date.now())
    await expect(verifySignedHistory('receipts', good, other.identity.trustBundle)).rejects.toThrowCode(
      'RECEIPTS_ALTERED',
    )
  })

  it('verification fails if a signed field has the same value in another form', async () => {
    const otherForms = (value: unknown): readonly unknown[] => [
      ...(typeof value === 'number' ? [String(value), value === 1, value.toExponential()] : []),
      ...[`${String(value)}!`, `!${String(value)}`, `note\n${String(value)}`],
      ...[[value], null, '', undefined, { toString: 1 }],
    ]
    for (const file of [good, fileOf(emptyCluster)]) {
      const lines = file.trimEnd().split('\n')
      for (const at of [0, lines.length - 1]) {
        const fields = JSON.parse(lines[at]!) as object
        for (const [name, value] of Object.entries(fields))
          for (const form of otherForms(value)) {
            const line = JSON.stringify({ ...fields, [name]: form })
            const check = verifySignedHistory('receipts', lines.with(at, line).join('\n'), identity.trustBundle)
            await expect(check, line).rejects.toThrowCode('RECEIPTS_ALTERED')
          }
      }
    }
  })

  const note = (number: number) =>
    ({
      type: 'receipt-noted',
      receipt: { at: number, state: 'granted', secretId: 's', secret: 'db', version: 1 },
    }) as const

  it('dropping the oldest receipts does not change the hashes in the hash chain', async () => {
    const two = [0, 1].map(note).reduce(receiptsStatePart.evolve, receiptsStatePart.initial)
    const { hash } = await verifySignedHistory('receipts', fileOf({ receipts: two }), identity.trustBundle)
    // As if all numbers up to the limit had been used.
    const full = { ...two, next: MAX_RECEIPTS + 1 }
    const later = [2, 3].map(note).reduce(receiptsStatePart.evolve, full)
    expect(later).toMatchObject({ first: 3, next: MAX_RECEIPTS + 3, before: hash })
    expect([...listStoredReceipts(later)].map(({ at }) => at)).toEqual([2, 3])
  })

  it('a full list has exactly the newest receipts, also after a snapshot', () => {
    const { evolve, history, initial } = receiptsStatePart
    const fill = (from: typeof initial, count: number) =>
      Array.from({ length: count }, (_, at) => note(at)).reduce(evolve, from)
    const full = fill(initial, MAX_RECEIPTS)
    const later = fill(full, 700)
    const restored = [...history(later)].reduce(evolve, initial)
    const numbersOf = (book: typeof initial) => [...listStoredReceipts(book)].map(({ number }) => number).join()
    const numbersFrom = (first: number) => Array.from({ length: MAX_RECEIPTS }, (_, at) => first + at).join()
    expect(numbersOf(full)).toBe(numbersFrom(1))
    expect(numbersOf(later)).toBe(numbersFrom(701))
    expect(numbersOf(restored)).toBe(numbersFrom(701))
    expect(fill(restored, 300).before).toBe(fill(later, 300).before)
  })
})
