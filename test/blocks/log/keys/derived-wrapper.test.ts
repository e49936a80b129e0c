import { clearWrapper, derivedKeyWrapper, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../support/seeded-random.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

const KEK = seededRandom(21).bytes(32)
const PLAIN = seededRandom(22).bytes(64)
const derived = (seed = 1) => derivedKeyWrapper(KEK, seededRandom(seed))

describe('derivedKeyWrapper', () => {
  it('has the same id as unlockKeyWrapper, and each unwraps the keys of the other', async () => {
    const whole = unlockKeyWrapper(KEK, seededRandom(3))
    expect(derived().id).toBe(whole.id)
    expect(await derived().unwrap(await whole.wrap(PLAIN))).toEqual(PLAIN)
    const wrapped = await derived().wrap(PLAIN)
    expect(await whole.unwrap(wrapped)).toEqual(PLAIN)
    expect(await derived(2).unwrap(wrapped)).toEqual(PLAIN)
    const other = unlockKeyWrapper(new Uint8Array(32), seededRandom(4))
    expect(await other.unwrap(wrapped)).toBeNull()
    for (let at = 0; at < wrapped.length; at += 1) {
      const flipped = wrapped.slice()
      flipped[at]! ^= 1
      expect(await whole.unwrap(flipped), `byte ${at}`).toBeNull()
      expect(await derived().unwrap(wrapped.subarray(0, at))).toBeNull()
    }
  })

  it('unwraps only its own wrapped keys after forget', async () => {
    const wrapper = derived()
    const earlier = [await unlockKeyWrapper(KEK, seededRandom(3)).wrap(PLAIN), await derived(2).wrap(PLAIN)]
    for (const one of earlier) expect(await wrapper.unwrap(one)).toEqual(PLAIN)
    const own = await wrapper.wrap(PLAIN)
    wrapper.forget()
    for (const one of earlier) expect(await wrapper.unwrap(one)).toBeNull()
    expect(await wrapper.unwrap(own)).toEqual(PLAIN)
    expect(await wrapper.unwrap(await wrapper.wrap(PLAIN))).toEqual(PLAIN)
  })

  it('uses different nonces for different keys, even if the random bytes repeat', async () => {
    const nonceOf = async (plain: Uint8Array) => (await derived().wrap(plain)).slice(37, 61)
    expect(await nonceOf(PLAIN)).toEqual(await nonceOf(PLAIN))
    expect(await nonceOf(PLAIN)).not.toEqual(await nonceOf(utf8('something else')))
  })

  it('locks a log and rotates its key after forget, and the unlock key opens that log', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('a')])
    const wrapper = derived()
    wrapper.forget()
    await log.lock(wrapper, { snapshot: (index) => ({ index, term: 1n, data: utf8('state') }) })
    await log.append([utf8('b')])
    await log.rotateDek({ snapshot: (index) => ({ index, term: 1n, data: utf8('state') }) })
    await log.append([utf8('c')])
    await log.close()
    const again = await openOn(disk, { wrapper: unlockKeyWrapper(KEK, seededRandom(5)) })
    expect(await readAll(again)).toEqual(['3:1:c'])
    await again.rewrap(clearWrapper)
  })
})
