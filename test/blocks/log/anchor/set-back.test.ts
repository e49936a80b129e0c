import { nodeCipherSuite as suite } from 'leastwise/raftlog/node'
import { type RandomSource, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { decodeFrameHead } from '../../../../blocks/log/src/files/frame.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { type CrashDisk, crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const SEGMENT = '00000000000000000001.log'
const HEAD_BYTES = 40

/** Returns the encrypted bodies of the frames in a file, without their heads. */
function bodies(bytes: Uint8Array): Uint8Array[] {
  const found: Uint8Array[] = []
  for (let at = 0; at + HEAD_BYTES <= bytes.length; at += 1) {
    const head = decodeFrameHead(bytes.subarray(at, at + HEAD_BYTES), suite)
    if (head !== null) found.push(bytes.subarray(at + HEAD_BYTES, at + HEAD_BYTES + head.bodyBytes))
  }
  return found
}

const xor = (one: Uint8Array, other: Uint8Array): Uint8Array => one.map((byte, at) => byte ^ (other[at] ?? 0))

describe('a machine that is restored from a memory snapshot', () => {
  /** Runs the machine once from the snapshot. Every run gets the same random bytes. */
  const wayOn = async (entries: readonly string[], begins = 'before'): Promise<CrashDisk> => {
    const random: RandomSource = seededRandom(5)
    const disk = crashDisk()
    const wrapper = unlockKeyWrapper(new Uint8Array(32).fill(4), random)
    const log = await createOn(disk, { random, wrapper, segmentBytes: 300 })
    await log.append([utf8(begins)])
    for (const entry of entries) await log.append([utf8(entry)])
    expect(await readAll(log)).toHaveLength(entries.length + 1)
    return disk
  }
  const secrets = ['the password is kingfisher', 'and the other is cormorant', 'the third one: a grey heron']
  const known = ['node 12 has come back now.', 'node 13 has come back now.', 'node 14 has come back, too.']

  it('never encrypts two different entries with one key and nonce, so two disks reveal nothing', async () => {
    const [one, other] = [await wayOn(secrets), await wayOn(known)]
    expect(one.contents.size).toBeGreaterThan(1)
    for (const [file, { bytes }] of one.contents) {
      const theirs = bodies(other.contents.get(file)!.bytes)
      for (const [nth, body] of bodies(bytes).entries()) {
        for (const secret of secrets) {
          for (const text of known) {
            const plain = xor(utf8(secret), utf8(text))
            const seen = xor(body, theirs[nth] ?? new Uint8Array(0))
            expect(Buffer.from(seen).includes(Buffer.from(plain.subarray(0, 12)))).toBe(false)
          }
        }
      }
    }
  })

  it('uses different keys for files with different headers, even with the same salt', async () => {
    const [one, other] = [await wayOn(known, 'one way'), await wayOn(known, 'another')]
    const last = [...one.contents.keys()].at(-1)!
    const saltOf = (disk: CrashDisk) => disk.contents.get(last)!.bytes.slice(48, 80)
    expect(saltOf(one)).toEqual(saltOf(other))
    // Both files have the same entries at the same positions. So equal encrypted bodies would mean an equal key.
    const theirs = bodies(other.contents.get(last)!.bytes)
    for (const [nth, body] of bodies(one.contents.get(last)!.bytes).entries()) expect(body).not.toEqual(theirs[nth])
  })

  it('writes identical frames for identical operations, and the log opens', async () => {
    const [one, other] = [await wayOn(known), await wayOn(known)]
    expect(one.contents.get(SEGMENT)!.bytes).toEqual(other.contents.get(SEGMENT)!.bytes)
    const wrapper = unlockKeyWrapper(new Uint8Array(32).fill(4), seededRandom(6))
    expect(await readAll(await openOn(crashDisk({ names: one.contents, ring: one.ring() }), { wrapper }))).toHaveLength(
      4,
    )
  })
})
