import { describe, expect, it } from 'vitest'
import {
  createFreshnessGuard,
  type DatedProof,
  MAX_CLOCK_AHEAD_MS,
} from '../../packages/peer/src/proofs/proof-freshness.ts'
import { PROOF_LIFETIME_MS } from '../../packages/peer/src/proofs/replay-guard.ts'

const NOW = Date.UTC(2026, 10, 21)
const UPTIME_MS = 3_600_000
const TOO_OLD = NOW - PROOF_LIFETIME_MS - 1

const createGuard = (isTimeKnown = true) =>
  createFreshnessGuard({ now: () => NOW, monotonic: () => UPTIME_MS }, () => isTimeKnown)
const proofAt = (madeAt: number, id = 'a'): DatedProof => ({
  nodeId: 'node',
  id,
  madeAt,
  isUpload: false,
  maxAgeMs: PROOF_LIFETIME_MS,
  startedAt: NOW - UPTIME_MS,
})
/** Returns a proof that is too old by the clock, and has this age by its time ticket. */
const ticketed = (ageMs: number, id = 'a'): DatedProof => ({
  ...proofAt(TOO_OLD, id),
  dateByTicket: () => UPTIME_MS - ageMs,
})

describe.each([
  ['too far ahead', 'is dated ahead', -MAX_CLOCK_AHEAD_MS, -MAX_CLOCK_AHEAD_MS - 1],
  ['too old', 'is older than', PROOF_LIFETIME_MS, PROOF_LIFETIME_MS + 1],
])('a request proof that is one millisecond %s', (_, message, lastAgeMs, refusedAgeMs) => {
  it('is refused by the clock, with a message that names the cause', () => {
    const { checkTime } = createGuard()
    expect(checkTime(proofAt(NOW - lastAgeMs))).toBe(NOW - lastAgeMs)
    expect(() => checkTime(proofAt(NOW - refusedAgeMs))).toThrowCode('PROOF_EXPIRED')
    expect(() => checkTime(proofAt(NOW - refusedAgeMs))).toThrow(message)
  })

  it('is not called expired while no manager has told the time', () => {
    expect(() => createGuard(false).checkTime(proofAt(NOW - refusedAgeMs))).toThrowCode('PROOF_TIME_UNKNOWN')
  })

  it('is refused by its time ticket', () => {
    const { checkTime } = createGuard()
    expect(checkTime(ticketed(lastAgeMs))).toBe(NOW - lastAgeMs)
    expect(() => checkTime(ticketed(refusedAgeMs))).toThrowCode('PROOF_EXPIRED')
  })
})

describe('a request proof that is too old by the clock', () => {
  it('can be used only with a time ticket', () => {
    const { take } = createGuard()
    expect(() => take(proofAt(TOO_OLD))).toThrowCode('PROOF_REPLAYED')
    expect(() => take(ticketed(0))).not.toThrow()
  })

  it('cannot be used again with its time ticket after its id was dropped', () => {
    const { take, wasUsed } = createGuard()
    const used = ticketed(0, 'used')
    take(used)
    for (let count = 0; count < 20_000; count += 1) take(proofAt(NOW + count / 10, String(count)))
    expect(wasUsed(used)).toBe(false)
    expect(() => take(used)).toThrowCode('PROOF_REPLAYED')
    expect(() => take(ticketed(-1, 'later'))).not.toThrow()
  })
})
