// An operator changes the signed work, and a server serves any publication that there ever was, or nothing. The model
// says that a worker decides by the newest publication that it was ever served, also after a restart.

import * as fc from 'fast-check'
import type { MetadataSource, TrustError } from 'leastwise/trust'
import type { CheckedWork, WorkCheck } from 'leastwise/trust/node'
import { expect, it } from 'vitest'
import '../support/seeded-laws.ts'
import { BILL, pinFile, signWork, textsOf } from '../blocks/trust/work-check-support.ts'
import { tempDir } from '../support/temp-dir.ts'

interface Publication {
  readonly fetch: MetadataSource['fetch']
  readonly isSigned: boolean
  readonly isReaderListed: boolean
  readonly value: '4242' | '1111'
}

const STEP = fc.record({
  served: fc.constantFrom(0, 1, 2, 3, 4, 'nothing' as const),
  value: fc.constantFrom('4242' as const, '1111' as const),
  call: fc.constantFrom('check', 'check', 'recheck', 'restart and check'),
})

function expectedOutcome(newest: Publication | undefined, value: Publication['value']): string {
  if (newest === undefined) return 'SOURCE_UNREACHABLE'
  if (!newest.isReaderListed) return 'READER_KEY_INVALID'
  if (!newest.isSigned) return 'WORK_REFUSED'
  return newest.value === value ? value : 'SEALED_VALUE_REFUSED'
}

const outage = async (): Promise<never> => await Promise.reject(new Error('down'))

it('a work check decides by the newest publication that it was ever served', async () => {
  const { open, server, publisher, seal, card, keepPublication } = await signWork()
  const history: Publication[] = [{ fetch: keepPublication(), isSigned: true, isReaderListed: true, value: '4242' }]
  const record = (change: Partial<Publication>) =>
    history.push({ ...history.at(-1)!, ...change, fetch: keepPublication() })
  const sealed = { '4242': card, '1111': await seal('card', '1111') }
  record({ value: '1111' })
  await publisher.sign({ bill: null })
  record({ isSigned: false })
  await publisher.sign({ bill: { ...BILL, zone: 'pay' } })
  record({ isSigned: true })
  await publisher.removeReader({ zone: 'pay', name: 'pool' })
  record({ isReaderListed: false })

  const property = fc.property(fc.array(STEP, { minLength: 3, maxLength: 8 }), async (steps) => {
    const directory = tempDir()
    let workCheck: WorkCheck | undefined
    let running: CheckedWork | undefined
    let newest = -1
    for (const { served, value, call } of steps) {
      server.fetch = served === 'nothing' ? outage : history[served]!.fetch
      if (served !== 'nothing') newest = Math.max(newest, served)
      if (call === 'restart and check' || workCheck === undefined) {
        await workCheck?.close()
        workCheck = await open({ directory })
        running = undefined
      }
      const { check } = workCheck
      const openFiles = async (): Promise<CheckedWork['files']> => {
        if (call === 'recheck' && running !== undefined) return await running.recheck(pinFile(sealed[value]))
        running = await check(BILL, pinFile(sealed[value]))
        return running.files
      }
      const outcome = await openFiles().then(
        (files) => textsOf(files)['pin'],
        (error: unknown) => (error as TrustError).code,
      )
      expect(outcome).toBe(expectedOutcome(history[newest], value))
    }
    await workCheck?.close()
  })
  await fc.assert(property, { numRuns: 30 })
})
