import { describe, expect, it } from 'vitest'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { generateSignedHistory, verifySignedHistory } from '../../../packages/manager/src/keys/signed-history.ts'
import {
  type AuditTrail,
  auditStatePart,
  findStartOfShortenedTrail,
  listAuditRecords,
} from '../../../packages/manager/src/state/parts/audit-trail.ts'

function withRecords(before: AuditTrail, count: number, name: string): AuditTrail {
  let trail = before
  for (let added = 0; added < count; added += 1) {
    const record = {
      at: trail.next,
      by: { kind: 'socket' },
      operation: 'x',
      targets: [{ kind: 'secret', name }],
    } as const
    trail = auditStatePart.evolve(trail, { type: 'change-recorded', record })
  }
  return trail
}

describe('a trail with large records', () => {
  it('stays within its limit of characters, and says when its oldest kept record was written', () => {
    const large = 'x'.repeat(1_000_000)
    const short = withRecords(auditStatePart.initial, 10, large)
    expect(findStartOfShortenedTrail(short)).toBeNull()
    const full = withRecords(short, 70, large)
    const kept = [...listAuditRecords(full)]
    expect(kept.reduce((sum, one) => sum + JSON.stringify(one).length, 0)).toBeLessThanOrEqual(64_000_000)
    expect([kept.length, findStartOfShortenedTrail(full)]).toEqual([63, 18])
  })
})

describe('the check of an export against an earlier one', () => {
  it.each([
    ['receipts', 10, 'RECEIPTS_ALTERED'],
    ['audit', 100_250, 'AUDIT_ALTERED'],
  ] as const)(
    'raises the alarm for an unknown bare hash in %s whose oldest entries are forgotten',
    async (kind, count, code) => {
      const { clusterId, identity } = await createNewCluster(Date.now())
      const trail = withRecords({ ...auditStatePart.initial, first: 251, next: 251 }, count, 'a')
      const lines = generateSignedHistory(kind, trail, listAuditRecords(trail), {
        clusterId,
        identity,
        now: Date.now(),
      })
      const text = [...lines].map((line) => JSON.stringify(line)).join('\n')
      const verifying = verifySignedHistory(kind, text, identity.trustBundle, 'f'.repeat(64))
      await expect(verifying).rejects.toThrow('cannot be compared')
      await expect(verifying).rejects.toThrowCode(code)
    },
  )

  it('tells dropped records from changed ones', async () => {
    const { clusterId, identity } = await createNewCluster(Date.now())
    const verify = async (trail: AuditTrail, after?: string) => {
      const lines = [
        ...generateSignedHistory('audit', trail, listAuditRecords(trail), { clusterId, identity, now: Date.now() }),
      ]
      return await verifySignedHistory(
        'audit',
        lines.map((line) => JSON.stringify(line)).join('\n'),
        identity.trustBundle,
        after,
      )
    }
    const markOf = async (trail: AuditTrail): Promise<string> =>
      await verify(trail).then(({ last, hash }) => `${last}:${hash}`)
    const early = withRecords(auditStatePart.initial, 249, 'a')
    const atEdge = withRecords(early, 1, 'a')
    const whole = withRecords(atEdge, 260, 'a')
    const shortened = { ...whole, first: 251, before: whole.pages[0]!.hash, pages: whole.pages.slice(1) }

    expect(await verify(whole, await markOf(early))).toMatchObject({ last: 510 })
    expect(await verify(shortened, await markOf(atEdge))).toMatchObject({ first: 251 })
    await expect(verify(shortened, await markOf(early))).rejects.toThrowCode('RECORDS_DROPPED')
    await expect(verify(shortened, await markOf(withRecords(early, 1, 'b')))).rejects.toThrowCode('AUDIT_ALTERED')
    await expect(verify(shortened, (await verify(early)).hash)).rejects.toThrow('older than record 251')
    await expect(verify(shortened, (await verify(early)).hash)).rejects.toThrowCode('RECORDS_DROPPED')
    await expect(verify(whole, (await verify(withRecords(early, 1, 'b'))).hash)).rejects.toThrowCode('AUDIT_ALTERED')
  })
})
