import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { echo, openDirectory } from './leak-support.ts'
import { createSealingZone } from './sealing-support.ts'

it('a revocation names the other signatures of the same work, and keeps them', async () => {
  const own = await openDirectory()
  await own.delegate('build', ['*'])
  await own.sign({ bill: echo('bill'), invoice: echo('bill'), refund: echo('refund') })
  await own.sign({ bill: echo('bill') }, 'build')
  for (const name of ['refund', 'bill']) await own.sign({ [name]: null })
  expect(own.warnings.filter((text) => text.includes('revoked'))).toEqual([
    'the revoked work is still signed as: invoice (role targets), bill (role build)',
  ])
  expect(await own.list()).toHaveLength(2)
})

it("a rotation says what a leak needs besides it, and keeps the timer's key", async () => {
  const own = await openDirectory()
  await own.sign({ bill: echo('bill') })
  const timer = await openDirectory(own)
  await own.rotateAll('targets', 'root')
  expect(own.warnings).toEqual([
    expect.stringMatching(/bill.*earlier images.*rotate snapshot and timestamp.*#signing-keys/),
    expect.stringMatching(/older root or reader key.*#signing-keys/),
  ])
  timer.dropKey('targets')
  expect([await timer.compare(own.files(), { follow: true }), await timer.renew()]).toEqual(['current', null])
})

describe('a sealed value that a removed reader key could read', () => {
  async function withExposedValue() {
    const own = await openDirectory(await createSealingZone())
    const seal = async (value: string, next = false) => {
      own.warnings.length = 0
      await own.seal({ zone: 'pay', name: 'db', value, next })
      const isWarned = own.warnings.some((text) => text.includes('cannot tell whether the new value differs'))
      return { exposed: (await own.status()).zones?.[0]?.exposed, isWarned }
    }
    await seal('heron')
    return { own, seal, removeReader: async () => await own.removeReader({ zone: 'pay', name: 'pool' }) }
  }

  it('is listed as exposed when it is sealed again, also after another value', async () => {
    const { seal, removeReader } = await withExposedValue()
    await removeReader()
    expect(await seal('heron')).toEqual({ exposed: ['db'], isWarned: false })
    expect(await seal('crane')).toEqual({ exposed: [], isWarned: false })
    expect(await seal('heron')).toEqual({ exposed: ['db'], isWarned: false })
  })

  it('is listed as exposed if it was the next value of an unfinished rotation', async () => {
    const { seal, removeReader } = await withExposedValue()
    await seal('crane', true)
    await removeReader()
    expect(await seal('crane')).toEqual({ exposed: ['db'], isWarned: false })
  })

  it.each([
    ['the zone key', 'keys', 'pay.'],
    ["the value's file", 'sealed/pay', 'db.'],
  ])('causes one warning when a directory without %s replaces it', async (_, folder, prefix) => {
    const { own, seal, removeReader } = await withExposedValue()
    await removeReader()
    for (const name of readdirSync(join(own.directory, folder)))
      if (name.startsWith(prefix)) rmSync(join(own.directory, folder, name))
    expect(await seal('heron')).toEqual({ exposed: [], isWarned: true })
    expect(await seal('crane')).toEqual({ exposed: [], isWarned: false })
  })
})
