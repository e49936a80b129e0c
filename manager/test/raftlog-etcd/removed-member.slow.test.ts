import type { EtcdClient } from 'leastwise/raftlog-etcd'
import { describe, expect, it } from 'vitest'
import { readAll, utf8 } from '../../../test/blocks/log/support/log-support.ts'
import { placesOf } from '../../packages/raftlog-etcd/src/head/places.ts'
import { encodeRoster, openRoster } from '../../packages/raftlog-etcd/src/keys/roster.ts'
import { NO_TAG, VALUE_KIND } from '../../packages/raftlog-etcd/src/keys/sealed-value.ts'
import { logView } from '../../packages/raftlog-etcd/src/log-view.ts'
import { CLUSTER, LOG, testCluster } from './etcd-support.ts'

const call = { signal: new AbortController().signal }
const places = placesOf('/leastwise', CLUSTER, LOG)
const snapshot = async (index: bigint) => await Promise.resolve({ index, term: 1n, data: utf8('state') })

async function openLogWithThief() {
  const cluster = testCluster()
  const [log, etcd] = [await cluster.create('honest'), cluster.etcd.connect()]
  await log.membership.admit({ id: 'thief', publicKey: cluster.parts('thief').member.key.publicKey })
  await log.append([utf8('first')])
  const get = async (key: string) => (await etcd.range({ key }, call)).kvs[0]!.value
  const put = async (key: string, value: Uint8Array) =>
    await etcd.txn({ compare: [], success: [{ kind: 'put', key, value }] }, call)
  const viewOf = async (id: string) => {
    const view = logView({ ...cluster.parts(id), places, history: 'keep', patienceMs: 0 })
    await view.load(call.signal)
    return view
  }
  /** Afterwards the thief puts back the roster from the middle of the removal, which still holds the former key. */
  const removeThief = async () => {
    const seen: Uint8Array[] = []
    await log.membership.remove('thief', {
      snapshot: async (index) => {
        seen.push(await get(places.roster))
        return await snapshot(index)
      },
    })
    await put(places.roster, seen[0]!)
  }
  return { cluster, log, etcd, get, put, viewOf, removeThief }
}

describe('a removed member that can write to the store', () => {
  it('cannot append entries under the former data key', async () => {
    const { cluster, log, etcd, removeThief } = await openLogWithThief()
    const forced: EtcdClient = { ...etcd, txn: async (request) => await etcd.txn({ ...request, compare: [] }, call) }
    const thief = await cluster.open('thief', { etcd: forced })
    await removeThief()
    for (let count = 0; count < 8; count += 1) await thief.append([utf8('forged')])
    await expect(readAll(log)).rejects.toThrowCode('RECORD_UNKNOWN_KEY')
    await expect(cluster.open('honest', { pin: log.membership.pin })).rejects.toThrowCode('RECORD_UNKNOWN_KEY')
  })

  it.each([
    ['a frame', VALUE_KIND.frame, { index: 1n, count: 2 }],
    ['a snapshot', VALUE_KIND.chunk, { index: 2n, count: 0 }],
  ])('cannot replace %s that reaches beyond its removal', async (_, kind, position) => {
    const { viewOf, removeThief } = await openLogWithThief()
    const thief = await viewOf('thief')
    await removeThief()
    const place = { kind, sequence: 1n, previous: NO_TAG }
    const { value } = thief.seal(place, { type: 1, term: 1n, ...position }, utf8('forged'))
    const honest = await viewOf('honest')
    await expect(honest.open(kind, value, 'value', call.signal)).rejects.toThrowCode('RECORD_UNKNOWN_KEY')
  })

  it("does not get the next data key by listing its public key under another member's id", async () => {
    const { cluster, log, get, put } = await openLogWithThief()
    const thief = cluster.parts('thief')
    const roster = openRoster(thief, await get(places.roster), thief.member)
    // The public key changes after the honest member's box is made, so that box still opens.
    const last = {
      id: 'thief',
      get publicKey() {
        roster.members[0]!.publicKey.set(thief.member.key.publicKey)
        return thief.member.key.publicKey
      },
    }
    await put(places.roster, encodeRoster(thief, { ...roster, members: [roster.members[0]!, last] }, thief.random))
    await log.membership.remove('thief', { snapshot })
    await log.append([utf8('secret')])
    const member = { id: 'honest', key: thief.member.key }
    await expect(cluster.open('thief', { member }).then(readAll)).rejects.toThrowCode('MEMBER_KEY_WRONG')
    expect(await readAll(await cluster.open('honest'))).toEqual(['2:1:secret'])
  })
})
