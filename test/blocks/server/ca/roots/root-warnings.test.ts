import { memoryStore, systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node'
import { parseCertificate } from 'leastwise/identity/parts'
import { expect, it, onTestFinished, vi } from 'vitest'
import { localAuthority } from '../../../../../blocks/external/src/ca/signing-authority.ts'
import { manualClock } from '../../../../support/manual-clock.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { memoryCa, newCsr, newGrant } from '../../../machine/support.ts'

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
    [expect.stringMatching(/is valid longer; call ca.rotateRoot$/), { code: 'LEASTWISE_ROOT_ENDING' }],
  ])
  await clock.advance(DAY_MS)
  await ca.sign(await newCsr(), newGrant())
  await memoryCa(options)
  expect(warning).toHaveBeenCalledTimes(3)
})

it('a CA with an external CA also names the day from which cfssl can sign no certificate', async () => {
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  const { authority, root } = await testCluster()
  const { issue } = localAuthority(authority, { random: systemRandom, digest: systemDigest, verifier: systemVerifier })
  const clock = manualClock()
  await clock.advance(root.notAfter - clock.now() - 100 * DAY_MS)
  await memoryCa({ clock, root: root.pem, external: { intermediates: [], issue } })

  const dayOf = (time: number): string => new Date(time).toISOString().slice(0, 10)
  const message = new RegExp(
    `until ${dayOf(root.notAfter)}.*renewals can fail from ${dayOf(root.notAfter - 90 * DAY_MS)}`,
  )
  expect(warning).toHaveBeenCalledWith(expect.stringMatching(message), { code: 'LEASTWISE_ROOT_ENDING' })
})
