import { type FoundedAuthority, IdentityError, type RotationPolicy } from '@leastwise/identity'
import type { Needs } from '../../ports/parts.ts'
import { foundedCluster } from '../../state/founded-cluster.ts'
import { issuersIn } from '../../state/parts/issuer-list.ts'
import { mayDrain } from './exposed-root.ts'
import type { OwnCa } from './new-root.ts'
import { rotationTarget } from './rotation-target.ts'

export interface RotationStart extends Needs<'rootSigner' | 'now' | 'store'> {
  readonly signal: AbortSignal
  /** Asked again of the state that the start is decided on; without it every start is wanted. */
  readonly isWanted?: (authority: FoundedAuthority) => boolean
}

/** Makes or takes the next root and begins to bring it in. Whichever manager follows the log goes on with it. */
export async function startRotation(
  brought: OwnCa | null,
  policy: RotationPolicy,
  { store, rootSigner, now, signal, isWanted = () => true }: RotationStart,
): Promise<void> {
  const at = now()
  const authority = foundedCluster(store.state())
  if (issuersIn(store.state().issuers).length > 0 && authority.bridges.some(({ until }) => until > at))
    throw new IdentityError(
      'ROTATION_BRIDGED',
      'nodes may still trust nothing but a root before the one in force, and with intermediates their chains would be too long; wait until that time is over',
    )
  const { root, crossSigned, discard } = await rotationTarget(brought, { authority, rootSigner, now: at, signal })
  const start: { isUsed: boolean } = { isUsed: true }
  try {
    await store.commit((state) => {
      start.isUsed = isWanted(foundedCluster(state))
      if (!start.isUsed) return []
      // A planned rotation that takes the place of one for an exposed root still replaces that root.
      const drains = policy.drains === true && mayDrain(foundedCluster(state))
      return [
        { part: 'authority', command: { type: 'plan-rotation', policy: { ...policy, drains }, now: at } },
        { part: 'authority', command: { type: 'start-rotation', root, crossSigned: crossSigned.pem, now: at } },
      ]
    })
  } catch (error) {
    // Refused by what decides, and so nowhere in the log; whatever else happened, it may be there.
    if (error instanceof IdentityError) await discard()
    throw error
  }
  if (!start.isUsed) await discard()
}
