import { describe, expect, it } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'

describe('the version in secrets.list', () => {
  it('is that of the events changed and secrets-received, also at a server that has had neither', async () => {
    const { secrets, open, grant, poll, all } = await openBesideMockCa()
    const otherServer = await open()
    await grant('api', 'a')
    await secrets.put('db', 'two')
    const { tag: after } = await poll('a')
    await poll('a', { after, applied: true }, AbortSignal.abort())

    const { version } = (await otherServer.list())[0]!
    expect(version).toBeGreaterThan(1)
    expect(all('changed').at(-1)).toMatchObject({ operation: 'secret/update', targets: [{ version }] })
    expect(all('secrets-received')).toMatchObject([{ secrets: [{ name: 'db', version }] }])
  })

  it('rises with each new value, also while the clock stands still', async () => {
    const { secrets } = await openBesideMockCa()
    let previous = (await secrets.list())[0]!.version
    for (const value of ['two', 'three', 'one']) {
      await secrets.put('db', value)
      const { version } = (await secrets.list())[0]!
      expect(version).toBeGreaterThan(previous)
      previous = version
    }
  })

  it('stays through new zones, a grant, a change of another secret and a restart', async () => {
    const { secrets, open, grant, clock } = await openBesideMockCa()
    await secrets.put('db', 'two')
    const { version } = (await secrets.list())[0]!
    await clock.advance(1000)
    await secrets.setZones('db', ['pay'])
    await grant('api', 'pay-1')
    await secrets.put('other', 'one')
    await secrets.close()
    expect((await (await open()).list())[0]).toMatchObject({ name: 'db', version })
  })
})
