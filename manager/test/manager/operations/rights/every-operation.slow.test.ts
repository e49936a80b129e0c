import { describe, expect, it } from 'vitest'
import { OPERATIONS, prepare } from './operation-calls.ts'
import { expectNoOtherZone } from './other-zone.ts'

const ONLY_LOCAL = { 'backup/create': 'OPERATOR_REFUSED' }
const NO_VOLUME = { 'service/forget-volume': 'NOT_FOUND' }

describe('every operation, called over the port for operators', { timeout: 90_000 }, () => {
  it('an operator without a limit has the right to all operations', async () => {
    const { reads, inZone, others, exceptionsOf } = await prepare({})
    expect(Object.keys({ ...reads, ...inZone, ...others }).sort()).toEqual(OPERATIONS.map(({ path }) => path).sort())
    expect(await exceptionsOf({ ...reads, ...inZone }, 'ok')).toEqual(NO_VOLUME)
    expect(Object.values(await exceptionsOf(others, 'ok'))).not.toContain('NOT_ALLOWED')
  })

  it("a zone's operator reads, changes its zone, and is refused all other operations", async () => {
    const { reads, inZone, others, exceptionsOf } = await prepare({ zone: 'api' })
    expect(await exceptionsOf(others, 'NOT_ALLOWED')).toEqual(ONLY_LOCAL)
    expect(await exceptionsOf({ ...reads, ...inZone }, 'ok')).toEqual(NO_VOLUME)
  })

  it.each([
    ['a read-only operator', { readOnly: true }],
    ['the operator of another zone', { zone: 'pay' }],
  ])('%s reads, and changes nothing', async (_, rights) => {
    const { reads, inZone, others, exceptionsOf, contents } = await prepare(rights)
    expect(await exceptionsOf(reads, 'ok')).toEqual({})
    const before = contents()
    expect(await exceptionsOf({ ...inZone, ...others }, 'NOT_ALLOWED')).toEqual(ONLY_LOCAL)
    expect(contents()).toEqual(before)
  })

  it('a publish-only operator has the short status and the publication, and nothing else', async () => {
    const { reads, inZone, others, exceptionsOf } = await prepare({ publishOnly: true })
    expect(await exceptionsOf({ ...reads, ...inZone, ...others }, 'NOT_ALLOWED')).toEqual({
      ...ONLY_LOCAL,
      'trust/publication': 'ok',
      status: 'ok',
      'trust/publish': 'USAGE',
    })
  })

  it('an operator with ownZoneOnly works in its zone, and no answer or error has a text of another zone', async () => {
    await expectNoOtherZone()
  })
})
