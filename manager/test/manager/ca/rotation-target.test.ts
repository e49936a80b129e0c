import { parseCertificate } from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { createRootCa } from '../../../packages/manager/src/ca/root/new-root.ts'
import { prepareRotationTarget } from '../../../packages/manager/src/ca/root/rotation-target.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const FOUNDED = Date.UTC(2026, 0, 1)

async function rotateAt(now: number) {
  const { root: current } = await createRootCa(null, { now: FOUNDED })
  const authority = { roots: [current], aims: 0 } as never
  const options = { authority, rootSigner: null, now, signal: new AbortController().signal }
  const { root, crossSigned } = await prepareRotationTarget(null, options)
  return { root: parseCertificate(root.certificate), crossSigned }
}

it.each([
  [0, 2],
  [0, 24],
  [100, 2],
  [100, 24],
])('a rotation on day %i with a clock %i hours ahead makes certificates that are valid at once', async (day, hours) => {
  const trueTime = FOUNDED + day * DAY_MS
  const { root, crossSigned } = await rotateAt(trueTime + hours * HOUR_MS)
  expect(root.notBefore).toBeLessThanOrEqual(trueTime - HOUR_MS)
  expect(crossSigned.notBefore).toBeLessThanOrEqual(trueTime - HOUR_MS)
  expect(crossSigned.notAfter).toBe(trueTime + hours * HOUR_MS + 400 * DAY_MS)
})

it('a rotation before the start of the current root makes a root that is valid at once', async () => {
  const now = FOUNDED - HOUR_MS / 2
  expect((await rotateAt(now)).root.notBefore).toBe(now - HOUR_MS)
})

it('a supplied root gets a cross-signature that is valid at once, although the clock is a day ahead', async () => {
  const trueTime = FOUNDED + 100 * DAY_MS
  const { root: current } = await createRootCa(null, { now: FOUNDED })
  const { root: own } = await createRootCa(null, { now: trueTime, commonName: 'own root' })
  const authority = { roots: [current], aims: 0, lifetimeMs: DAY_MS } as never
  const options = { authority, rootSigner: null, now: trueTime + DAY_MS, signal: new AbortController().signal }
  const supplied = { certificates: own.certificate, privateKey: new Uint8Array(own.privateKey!) }
  const { crossSigned } = await prepareRotationTarget(supplied, options)
  expect(crossSigned.notBefore).toBeLessThanOrEqual(trueTime)
  expect(crossSigned.notAfter).toBe(trueTime + 401 * DAY_MS)
})
