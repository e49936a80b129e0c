import { type FoundedAuthority, IdentityError, type RotationPolicy } from '@leastwise/identity'
import type { ManagerParts } from '../../ports/parts.ts'
import { foundedCluster } from '../../state/founded-cluster.ts'
import { issuersIn } from '../../state/parts/issuer-list.ts'
import { mayDrain } from './exposed-root.ts'
import type { OwnCa } from './new-root.ts'
import { rotationTarget } from './rotation-target.ts'

export interface RotationStart extends Pick<ManagerParts, 'rootSigner' | 'now' | 'store'> {
  readonly signal: AbortSignal
  /** Checked again with the state on which the start is decided. By default every start is wanted. */
  readonly isWanted?: (authority: FoundedAuthority) => boolean
}

/** Creates or imports the next root and starts the rotation. Any manager that follows the log continues it. */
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
    // An `IdentityError` is a refusal by the decider, so the root is not in the log. After any other error it may be.
    if (error instanceof IdentityError) await discard()
    throw error
  }
  if (!start.isUsed) await discard()
}
