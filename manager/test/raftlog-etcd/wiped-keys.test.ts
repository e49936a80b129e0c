import { nodeCipherSuite as suite, systemRandom } from 'leastwise/raftlog/node/parts'
import { describe, expect, it, vi } from 'vitest'
import { utf8 } from '../../../test/blocks/log/support/log-support.ts'
import { seededRandom } from '../../../test/support/seeded-random.ts'
import { cipherKeysOf, isWiped, watchBuffers } from '../../../test/support/watched-buffers.ts'
import { createMemberKey, openSealed, sealTo } from '../../packages/raftlog-etcd/src/keys/member-key.ts'
import { dataKey, encodeRoster, openRoster } from '../../packages/raftlog-etcd/src/keys/roster.ts'
import { rosterView } from '../../packages/raftlog-etcd/src/keys/roster-view.ts'
import { testCluster } from './etcd-support.ts'

const member = { id: 'm1', key: createMemberKey(systemRandom) }

describe('the data keys of a roster stay in no other buffer', () => {
  const context = { clusterId: 'cluster', logId: 'log', suite }
  const [key, former] = [dataKey(systemRandom.bytes(32), suite), dataKey(systemRandom.bytes(32), suite)]
  const members = [{ id: member.id, publicKey: member.key.publicKey }]
  const roster = { generation: 2, key, members, previous: { key: former, upTo: 1n }, vouches: [] }
  const encode = (): Uint8Array => encodeRoster(context, roster, systemRandom)
  const stored = encode()

  it('after it is encoded', async () => {
    const { result, copiesOf } = await watchBuffers(async () => await cipherKeysOf(suite, encode))
    expect([...copiesOf(key.dek), ...copiesOf(former.dek)]).toEqual([])
    expect(result.map(isWiped)).toEqual([true])
  })

  it('after it is opened', async () => {
    const { result, copiesOf } = await watchBuffers(() => openRoster(context, stored, member))
    expect(result).toEqual(roster)
    expect([...copiesOf(key.dek, result.key.dek), ...copiesOf(former.dek, result.previous!.key.dek)]).toEqual([])
  })
})

it('a box for a member leaves no copy of its content or of its one-time key', async () => {
  const [content, random] = [systemRandom.bytes(32), seededRandom(1)]
  const drawn = vi.spyOn(random, 'bytes')
  const run = await watchBuffers(() => openSealed(member.key, sealTo(member.key.publicKey, content, random))!)
  expect([...run.copiesOf(content, run.result), ...run.copiesOf(random.draws[0]!)]).toEqual([])
  expect(isWiped(drawn.mock.results[0]!.value as Uint8Array)).toBe(true)
})

it('a shared log wipes a replaced data key at the end of the rotation, and its entries when they are stored', async () => {
  const [cluster, random] = [testCluster(), seededRandom(7)]
  using hkdf = vi.spyOn(suite, 'hkdf')
  const writer = await cluster.create('m1', { random })
  const reader = await cluster.open('m1')
  const firstKeys = new Set(hkdf.mock.calls.map(([key]) => key))
  expect([...firstKeys].map(isWiped)).toEqual([false, false])

  const entry = utf8('an entry with a secret')
  const { copiesOf } = await watchBuffers(async () => await writer.append([entry]))
  expect(copiesOf(entry)).toEqual([])

  await writer.rotateDek({ snapshot: () => Promise.resolve({ index: 1n, term: 1n, data: utf8('state') }) })
  await reader.refresh()
  expect([...firstKeys].map(isWiped)).toEqual([true, true])
  await reader.append([utf8('a later entry')])
  await Promise.all([writer.close(), reader.close()])
  expect(hkdf.mock.calls.filter(([key]) => !isWiped(key))).toEqual([])
})

it('a late answer to a write does not bring back a roster whose data key is wiped', () => {
  const view = rosterView({ suite, member: testCluster().parts('m1').member } as never)
  const rosterOf = (generation: number) => ({
    generation,
    key: dataKey(systemRandom.bytes(32), suite),
    members: [],
    previous: null,
    vouches: [],
  })
  const [first, later] = [rosterOf(1), rosterOf(2)]
  view.wroteRoster(first, 1n)
  view.wroteRoster(later, 4n)
  view.wroteRoster({ ...first }, 2n)
  expect(view.roster()).toBe(later)
  expect([first, later].map(({ key }) => isWiped(key.dek))).toEqual([true, false])
})
