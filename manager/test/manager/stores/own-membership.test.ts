import { clearWrapper, unlockKeyWrapper } from 'leastwise/raftlog'
import { systemRandom } from 'leastwise/raftlog/node'
import { describe, expect, it } from 'vitest'
import { encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { decodeLogMembership, encodeLogMembership } from '../../../packages/manager/src/stores/etcd/own-membership.ts'
import { isLogMemberIdOfNode, logMemberIdOf } from '../../../packages/manager/src/stores/shared/member-id.ts'

const full = {
  number: 3,
  secretKey: new Uint8Array(32).fill(5),
  pin: { generation: 2, mark: 'a'.repeat(64) },
  head: { index: 7n, term: 1n, frames: 6n, tag: new Uint8Array(16).fill(9) },
}

const { secretKey: wrappedKey, ...rest } = full
const plain = { ...rest, wrappedKey }
const lock = unlockKeyWrapper(new Uint8Array(32).fill(1), systemRandom)

describe("a manager's stored membership in the shared log", () => {
  it.each([full, { ...full, head: null }, { ...full, pin: null, head: null }])(
    'the membership record is unchanged after encoding and decoding',
    async (own) => {
      for (const wrapper of [clearWrapper, lock])
        expect(await decodeLogMembership(await encodeLogMembership(own, wrapper), wrapper)).toEqual(own)
    },
  )

  it('the secret key in the membership record can be decrypted only with the unlock key', async () => {
    const bytes = await encodeLogMembership(full, lock)
    const secret = Buffer.from(full.secretKey)
    for (const form of ['base64', 'hex', 'latin1'] as const)
      expect(Buffer.from(bytes).toString('latin1')).not.toContain(secret.toString(form).slice(0, 12))
    const other = unlockKeyWrapper(new Uint8Array(32).fill(2), systemRandom)
    await expect(decodeLogMembership(bytes, other)).rejects.toThrowCode('JOURNAL_UNREADABLE')
  })

  it('refuses a malformed membership record', async () => {
    const wrong = [
      { ...plain, number: '3' },
      { ...plain, wrappedKey: new Uint8Array(31) },
      { ...plain, pin: { generation: '2', mark: '' } },
      { ...plain, head: { ...full.head, index: 7 } },
      { ...plain, head: { ...full.head, tag: 'x' } },
      { number: 1, wrappedKey: full.secretKey },
    ]
    for (const value of wrong)
      await expect(decodeLogMembership(encodePlainData(value), clearWrapper)).rejects.toThrowCode('JOURNAL_UNREADABLE')
    const bytes = await encodeLogMembership(full, clearWrapper)
    for (let length = 0; length < bytes.length; length += 1)
      await expect(decodeLogMembership(bytes.subarray(0, length), clearWrapper)).rejects.toThrowCode(
        'JOURNAL_UNREADABLE',
      )
  })
})

describe('the id of a member of the shared log', () => {
  it('a member id matches only the node id from which the member id was derived', () => {
    expect(isLogMemberIdOfNode(logMemberIdOf('abc', 12), 'abc')).toBe(true)
    for (const other of ['abc', 'abc.', 'abc.x', 'abcd.1', 'ab.1', 'abc.1.2', 'abc.-1'])
      expect(isLogMemberIdOfNode(other, 'abc')).toBe(false)
  })
})
