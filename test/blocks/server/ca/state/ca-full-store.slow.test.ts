import { createManualClock, openCa, openIdentity } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../support/until.ts'
import { closedAtEnd, newCsr, newGrant } from '../../../machine/support.ts'
import { spiedStore } from '../../../storage/state/support.ts'

const coded = (code: string, message: string): Error => Object.assign(new Error(message), { code })
const FULL = coded('53100', 'could not extend file: No space left on device')

/** Opens a CA with one node. After `restart`, its housekeeping is due. */
async function caWithNode() {
  const [{ store, real }, clock, grant] = [spiedStore(), createManualClock({ now: Date.now() }), newGrant()]
  const options = { store, clock, unlockKey: generateUnlockKey() }
  const ca = closedAtEnd(await openCa(options))
  await ca.sign(await newCsr(), grant)
  const restart = async (more = {}) => {
    await clock.advance(1000)
    return closedAtEnd(await openCa({ ...options, ...more }))
  }
  return { ca, store, real, clock, restart, nodeId: grant.nodeId }
}

describe('a server whose database is full during a root rotation', () => {
  it('starts, and ends the rotation when there is room', async () => {
    const [{ store, real }, clock, errors] = [spiedStore(), createManualClock({ now: Date.now() }), [] as Error[]]
    const options = { store, clock, unlockKey: generateUnlockKey() }
    const ca = closedAtEnd(await openCa(options))
    await (await openIdentity({ ...options, ca })).close()
    await ca.rotateRoot({ exposed: true })
    store.append.mockRejectedValue(FULL)
    const me = closedAtEnd(await openIdentity({ ...options, ca, onRenewalFailed: (error) => void errors.push(error) }))
    expect(me.trustBundle).toContain(ca.nextRoot)
    await until('a failed renewal', () => errors.length > 2)
    store.append.mockImplementation(real.append)
    await until('the end of the rotation', async () => {
      await clock.advance(1000)
      return ca.nextRoot === null && me.trustBundle === ca.trustBundle
    })
  })
})

describe('a CA whose database takes no write', () => {
  it.each([
    FULL,
    new Error('Failed query', { cause: FULL }),
    coded('ER_RECORD_FILE_FULL', "The table 'block_records' is full"),
    coded('ERR_SQLITE_ERROR', 'database or disk is full'),
    new Error("OOM command not allowed when used memory > 'maxmemory'"),
    new Error('MISCONF Errors writing to the AOF file: No space left on device'),
  ])('gives nodes and lists, but no CRL, after a restart and hours later: %s', async (error) => {
    const { store, clock, restart, nodeId } = await caWithNode()
    store.append.mockRejectedValue(error)
    const ca = await restart()
    expect(await ca.node(nodeId)).toMatchObject({ nodeId })
    await clock.advance(2 * 3_600_000)
    expect(await ca.evictions()).toBeTypeOf('string')
    await expect(ca.crl()).rejects.toThrowCode('STORE_FAILED')
  })

  it.each([
    coded('25006', 'cannot execute INSERT in a read-only transaction'),
    new Error("READONLY You can't write against a read only replica"),
    new Error('the pool is full'),
    new Error('no answer from port 53100 of the server'),
  ])('confirms no node, because a stale copy may lack its eviction: %s', async (error) => {
    const { store, restart, nodeId } = await caWithNode()
    store.append.mockRejectedValue(error)
    const ca = await restart()
    await expect(ca.node(nodeId)).rejects.toThrowCode('STORE_FAILED')
    await expect(ca.evictions()).rejects.toThrowCode('STORE_FAILED')
  })

  it('confirms no node if the full database fails the read too', async () => {
    const { ca, store, nodeId } = await caWithNode()
    store.read.mockRejectedValue(FULL)
    await expect(ca.node(nodeId)).rejects.toThrowCode('STORE_FAILED')
  })

  it('learns of an eviction that another server could store', async () => {
    const { store, real, restart, nodeId } = await caWithNode()
    store.append.mockRejectedValue(FULL)
    const [other, ca] = [await restart({ store: real }), await restart()]
    await other.evict(nodeId)
    expect(await ca.node(nodeId)).toBeNull()
  })

  it('reads without a write after a change has timed out', async () => {
    const { ca, store, nodeId } = await caWithNode()
    store.append.mockClear().mockRejectedValue(new Error('Query read timeout'))
    await expect(ca.evict(newGrant().nodeId)).rejects.toThrowCode('STORE_FAILED')
    expect(await ca.node(nodeId)).toMatchObject({ nodeId })
    expect(store.append).toHaveBeenCalledOnce()
  })
})
