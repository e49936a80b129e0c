// The stores of a CA and of a worker whose certificate has expired before one or more root rotations.
import { createManualClock, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { newGrant } from '../machine/support.ts'

export const HOUR_MS = 3_600_000

export async function missRotations(count: number, lastRotation: { readonly exposed?: boolean } = {}) {
  const [store, own, grant] = [memoryStore(), memoryStore(), newGrant()]
  const clock = createManualClock({ now: Date.now() - 3 * HOUR_MS })
  await using ca = await openCa({ store, clock, lifetimeMs: HOUR_MS })
  const firstRoot = ca.trustBundle
  const sign = async (csr: string): Promise<string> => await ca.sign(csr, grant)
  await (await openIdentity({ store: own, clock, trustBundle: firstRoot, join: sign, renew: sign })).close()
  await clock.advance(2 * HOUR_MS)
  for (let number = 1; number <= count; number += 1) await ca.rotateRoot(number === count ? lastRotation : {})
  return { store, own, firstRoot, nodeId: grant.nodeId }
}
