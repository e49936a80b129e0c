import { memoryStore } from '@leastwise/identity/node'
import { parseCertificate } from '@leastwise/identity/parts'
import { expect, it, onTestFinished, vi } from 'vitest'
import { manualClock } from '../../support/manual-clock.ts'
import { memoryCa, newCsr, newGrant } from './support.ts'

const DAY_MS = 86_400_000

it.each([
  [90, 180],
  [1, 30],
])('a CA with certificates for %i days warns daily from %i days before the end of its root', async (days, notice) => {
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  const clock = manualClock()
  const options = { store: memoryStore(), clock, lifetimeMs: days * DAY_MS }
  const ca = await memoryCa(options)
  await clock.advance(parseCertificate(ca.trustBundle).notAfter - clock.now() - (notice + 1) * DAY_MS)
  await ca.evictions()
  expect(warning).not.toHaveBeenCalled()

  await clock.advance(2 * DAY_MS)
  await ca.evictions()
  await ca.evictions()
  expect(warning.mock.calls).toEqual([
    [expect.stringContaining('call ca.rotateRoot'), { code: 'LEASTWISE_ROOT_ENDING' }],
  ])
  await clock.advance(DAY_MS)
  await ca.sign(await newCsr(), newGrant())
  await memoryCa(options)
  expect(warning).toHaveBeenCalledTimes(3)
})
