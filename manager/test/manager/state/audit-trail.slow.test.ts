import { readFileSync } from 'node:fs'
import { type AuditTarget, INITIAL_CHAIN_HASH, nextChainHash } from '@leastwise/contract'
import { describe, expect, it } from 'vitest'
import { verifySignedHistory } from '../../../packages/manager/src/keys/signed-history.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import {
  auditStatePart,
  buildAuditCommand,
  listAuditRecords,
  listNumberedAuditRecords,
  MAX_AUDIT_RECORDS,
  newestAuditNumberOf,
} from '../../../packages/manager/src/state/parts/audit-trail.ts'
import { encodeClusterSnapshot } from '../../../packages/manager/src/state/store.ts'
import { createSecret } from '../../cluster/support/cluster-support.ts'

const by = { kind: 'socket' } as const
const withRecord = (state: ClusterState, targets: readonly AuditTarget[]): ClusterState =>
  decideCluster(state, [createSecret('db'), buildAuditCommand(by, 'secret/create', 1, targets)]).reduce(
    evolveCluster,
    state,
  )

describe('the stored audit trail', () => {
  it('forgets the oldest records above its limit, keeps the hash chain, and stays small in a snapshot', async () => {
    let [{ audit }, before] = [emptyCluster, INITIAL_CHAIN_HASH]
    for (let number = 1; number <= MAX_AUDIT_RECORDS + 600; number += 1) {
      const record = {
        at: number,
        by,
        operation: 'secret/rm',
        targets: [{ kind: 'secret', name: `\u4e16\n${number}` }],
      }
      audit = auditStatePart.evolve(audit, { type: 'change-recorded', record })
      if (number <= 500) before = nextChainHash(before, JSON.stringify({ number, ...record }))
    }
    const { data } = await encodeClusterSnapshot({ ...emptyCluster, audit }, 1n, 1n)
    expect(data.length).toBeLessThan(20 * MAX_AUDIT_RECORDS)
    const restored = decodeClusterSnapshot(data).audit
    expect([restored.first, restored.before]).toEqual([501, before])
    const firstAfter = (after: number) => listAuditRecords(restored, after).next().value?.number
    expect([0, 749, 750, 100_499, 100_500, 100_600].map(firstAfter)).toEqual([
      501,
      750,
      751,
      100_500,
      100_501,
      undefined,
    ])
  })

  it('keeps the offset of a restore in pages of release 0.5, and after the record of the restore is forgotten', () => {
    let { audit } = emptyCluster
    const add = (count: number, more = {}): void => {
      const record = { at: 1, by, operation: 'x', targets: [{ kind: 'secret', offset: 7 }], ...more }
      for (let at = 0; at < count; at += 1) audit = auditStatePart.evolve(audit, { type: 'change-recorded', record })
    }
    add(300)
    add(1, { offset: 1000 })
    add(700)
    const older = { ...audit, pages: audit.pages.map(({ offset: _, ...page }) => page) }
    for (const trail of [audit, older]) {
      const firstAfter = (number: number) => listNumberedAuditRecords(trail, { number }).next().value?.number
      expect([0, 299, 300, 900, 1301, 1750, 2000, 2001].map(firstAfter)).toEqual([
        1,
        300,
        1301,
        1301,
        1302,
        1751,
        2001,
        undefined,
      ])
      expect(listNumberedAuditRecords(trail, { position: 400 }).next().value).toMatchObject({ number: 1401 })
    }
    audit = { ...audit, first: 501, pages: audit.pages.slice(2) }
    expect([listNumberedAuditRecords(audit, {}).next().value?.number, newestAuditNumberOf(audit)]).toEqual([1501, 2001])
  })

  it('reads the stored sample of a trail with two restores', () => {
    const file = new URL('../../vectors/cluster/audit-restored.json', import.meta.url)
    const { snapshot, entry } = JSON.parse(readFileSync(file, 'utf8')) as Record<'entry' | 'snapshot', string>
    const { audit } = applyEntry(decodeClusterSnapshot(Buffer.from(snapshot)), Buffer.from(entry)).state
    const numbers = [...listNumberedAuditRecords(audit, {})].map(({ number }) => number)
    expect([...numbers.slice(0, 3), ...numbers.slice(-2)]).toEqual([1, 2, 1.8e12, 1.8e12 + 498, 1.9e12])
  })

  it('limits the number of targets and the length of their details', () => {
    const targets = Array.from({ length: 10_000 }, (_, at) => ({
      kind: 'node',
      id: `n${at}`,
      labels: 'x'.repeat(2000),
    }))
    const [record] = listAuditRecords(withRecord(emptyCluster, targets).audit)
    expect([record?.targets.length, record?.omitted, record?.targets[0]?.['labels']]).toEqual([
      1000,
      9001,
      `${'x'.repeat(1024)}...`,
    ])
  })

  it('records a change while the log lists a stopped manager of release 0.4', () => {
    const event = { type: 'manager-announced', nodeId: 'old', address: 'old:4242', reads: 4 } as const
    const state = withRecord(evolveCluster(emptyCluster, { part: 'managers', event }), [])
    expect([...auditStatePart.history(state.audit)]).toHaveLength(1)
  })

  it('of release 0.5 can be read, and has the same hash', async () => {
    const file = new URL('../../vectors/cluster/audit.json', import.meta.url)
    const { snapshot, entry, hash, exported, root } = JSON.parse(readFileSync(file, 'utf8')) as Record<
      'entry' | 'exported' | 'hash' | 'root' | 'snapshot',
      string
    >
    const { audit } = applyEntry(decodeClusterSnapshot(Buffer.from(snapshot)), Buffer.from(entry)).state
    const lines = [...listAuditRecords(audit)].map((record) => JSON.stringify(record))
    expect([lines.length, lines.reduce(nextChainHash, audit.before)]).toEqual([252, hash])
    expect(await verifySignedHistory('audit', exported, root)).toMatchObject({ last: 1 })
  })
})
