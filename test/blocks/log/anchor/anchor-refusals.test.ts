import { nodeCipherSuite as suite, systemRandom } from 'leastwise/raftlog/node'
import { type AnchorHead, memoryAnchor, type RollbackAnchor, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { openAnchorGuard } from '../../../../blocks/log/src/anchor/anchor-guard.ts'
import {
  decodeAnchorHead,
  encodeAnchorHead,
  MAX_ANCHORED_RINGS,
  MAX_HEAD_BYTES,
} from '../../../../packages/raftlog/src/contract/anchor-head.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn } from '../support/log-support.ts'

const OWNER = { clusterId: 'cluster', logId: 'log' }
const PLACE = { sequence: 1n, offset: 0, index: 0n, term: 0n, tag: new Uint8Array(16) }
const HEAD: AnchorHead = { ...OWNER, ...PLACE, epoch: 1, count: 1n, rings: [new Uint8Array(32)] }
const BYTES = encodeAnchorHead(HEAD)
const RINGS_AT = 65

describe('decodeAnchorHead names the fault of a head with', () => {
  it.each([
    ['one byte more than the limit', new Uint8Array(MAX_HEAD_BYTES + 1), 'exceeds the limit'],
    ['another mark', BYTES.with(0, 0), 'its magic bytes'],
    ['a later version', BYTES.with(4, 2), 'has version 2'],
    ['the epoch 0', BYTES.with(8, 0), 'an invalid field'],
    ['no key ring', BYTES.with(RINGS_AT, 0), 'number of key rings'],
    ['too many key rings', BYTES.with(RINGS_AT, MAX_ANCHORED_RINGS + 1), 'number of key rings'],
    ['a trailing byte', Uint8Array.of(...BYTES, 0), 'trailing data'],
  ])('%s', (_, bytes, fault) => expect(() => decodeAnchorHead(bytes)).toThrow(fault))
})

describe('an anchored log', () => {
  const guardOn = async (anchor: RollbackAnchor) =>
    await openAnchorGuard({ ...OWNER, anchoring: { anchor }, suite, use: 'create' })

  it.each(['clusterId', 'logId'])('neither reads nor replaces a head with another %s', async (name) => {
    const anchor = memoryAnchor()
    await anchor.advance({ ...HEAD, [name]: 'other' }, null)
    await expect(guardOn(anchor)).rejects.toThrowCode('LOG_FOREIGN')
    await expect(anchor.advance({ ...HEAD, count: 3n }, { ...HEAD, count: 2n })).rejects.toThrowCode('LOG_FOREIGN')
  })

  it('does not open with the key ring of a former unlock key, although its entries are current', async () => {
    const [disk, anchoring] = [crashDisk(), { anchor: memoryAnchor() }]
    const wrapperOf = (byte: number) => unlockKeyWrapper(new Uint8Array(32).fill(byte), systemRandom)
    const log = await createOn(disk, { anchoring, wrapper: wrapperOf(1) })
    const former = disk.ring()!
    await log.rewrap(wrapperOf(2))
    await log.close()
    await disk.keys.save(former, wrapperOf(1))
    await expect(openOn(disk, { anchoring, wrapper: wrapperOf(1) })).rejects.toMatchObject({
      rollback: { kind: 'keys' },
    })
  })

  it('stops if another process has moved the anchor during an outage', async () => {
    const anchor = memoryAnchor()
    const guard = await guardOn({ ...anchor, advance: () => Promise.reject(new Error('outage')) })
    await expect(guard.saving(Uint8Array.of(1))).rejects.toThrow('outage')
    await anchor.advance(HEAD, null)
    await expect(guard.saving(Uint8Array.of(2))).rejects.toThrowCode('ANCHOR_CONFLICT')
  })

  it('stops after more unfinished saves of its keys than a head can name', async () => {
    const guard = await guardOn(memoryAnchor())
    for (let ring = 0; ring < MAX_ANCHORED_RINGS; ring += 1) await guard.saving(Uint8Array.of(ring))
    await expect(guard.saving(Uint8Array.of(9))).rejects.toThrowCode('LOG_FAILED')
  })
})
