import { openBlock } from '@leastwise/storage/block/open-block.ts'
import { IdentityError } from 'leastwise/identity'
import { memoryStore } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { decideRole } from '../../../../../blocks/server/src/ca/nodes/decide-nodes.ts'
import { decideRoom } from '../../../../../blocks/server/src/ca/nodes/withdrawn-certificates.ts'
import { type CaEvent, type CaState, evolveCa, NO_CA } from '../../../../../blocks/server/src/ca/state/events.ts'
import { openCaLog } from '../../../../../blocks/server/src/ca/state/log.ts'
import { MAX_EVICTIONS } from '../../../../../packages/identity/src/eviction/eviction.ts'
import { testNodeId } from '../../../../support/test-authority.ts'
import { DAY, HOUR } from '../../../machine/running-clock.ts'
import { memoryCa, newCsr, newGrant } from '../../../machine/support.ts'

const [nodeId, now] = [testNodeId(1), Math.floor(Date.now() / 1000) * 1000]
const times = { now, trustedTime: now }

const issued = (number: number, at = now): CaEvent => {
  const serial = (0x1000 + number).toString(16)
  return { type: 'certificate-issued', nodeId, role: 'manager', serial, notAfter: at + HOUR, at }
}
/** A node with 16 certificates, in a CA whose book claims this size. */
function stateWith(size: number, pauseMs = 0): CaState {
  const state = Array.from({ length: 16 }, (_, at) => issued(at, now - (16 - at) * pauseMs)).reduce(evolveCa, NO_CA)
  return { ...state, book: { ...state.book, size } }
}

describe('a CA with a full list of evictions', () => {
  it('applies the renewals and demotions that release 0.7 has stored above the limit', () => {
    const demoted = { type: 'role-changed', nodeId, role: 'worker', roleEpoch: 1, at: now } as const
    expect([issued(16), demoted].reduce(evolveCa, stateWith(MAX_EVICTIONS)).book.size).toBe(MAX_EVICTIONS + 17)
  })

  it('refuses a change of role before it stores anything', () => {
    expect(() => decideRole(stateWith(MAX_EVICTIONS), nodeId, 'worker', times)).toThrowCode('EVICTIONS_FULL')
  })

  it('renews a node that keeps its schedule', () => {
    const state = stateWith(MAX_EVICTIONS, HOUR / 2)
    expect([...decideRoom(state, nodeId, times), issued(16)].reduce(evolveCa, state).book.size).toBe(MAX_EVICTIONS)
  })

  it('keeps a sixteenth of the list from a node that renews too often', () => {
    expect(decideRoom(stateWith(983_039), nodeId, times)).toHaveLength(1)
    expect(() => decideRoom(stateWith(983_040), nodeId, times)).toThrowCode('EVICTIONS_FULL')
  })

  it('drops the entries of release 0.7 for certificates that had expired, and keeps all others', async () => {
    const [store, evicted] = [memoryStore(), newGrant()]
    const before = await memoryCa({ store })
    await before.evict(evicted.nodeId)
    await before.close()
    // Only the first certificate was valid when a renewal replaced it.
    const evictions = Array.from({ length: MAX_EVICTIONS / 16 }, (_, at) => ({
      ...({ kind: 'certificate', issuerKeyId: null, reason: 'superseded', at: now } as const),
      serial: (0x100000 + at).toString(16),
      until: now + 7 * DAY + (at === 0 ? HOUR : -HOUR),
    }))
    await openBlock('ca', { store }, IdentityError, async (block) => {
      const log = await openCaLog(block, async () => await Promise.reject(new Error('the CA exists')))
      await log.commit(() => [{ type: 'evictions-added', evictions, sequence: 2 }])
      await block.methods(log.rewrap).close()
    })

    const ca = await memoryCa({ store })
    const list = Buffer.from(await ca.evictions(), 'base64')
    expect(list.length).toBeLessThan(300)
    expect([list.includes(evicted.nodeId), list.includes(Buffer.from('03100000', 'hex'))]).toEqual([true, true])
    expect(await ca.sign(await newCsr(), newGrant())).toMatch(/^-----BEGIN CERTIFICATE-----/)
  })
})
