import { valuesOfMap } from '@leastwise/base'
import {
  abortRootRotation,
  awaitRootRotation,
  ClusterError,
  type RootAnswer,
  readRootStatus,
  rotateRoot,
} from '@leastwise/contract'
import { DEFAULT_ROTATION_POLICY } from '@leastwise/membership/rotation/policy.ts'
import { planRotation } from '../../ca/root/plan-rotation.ts'
import { listMembersWithReachability } from '../../ca/root/rotation-driver.ts'
import { startRootRotation } from '../../ca/root/start-rotation.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'
import { toRootTarget } from '../rights/known-keys.ts'

/** Returns the progress of the root rotation. */
export function buildRootRotationStatus({
  nodeId,
  store,
  presence,
  now,
  rootSigner,
  issuing,
}: OperationContext): RootAnswer {
  const state = store.state()
  const members = listMembersWithReachability(state, nodeId, presence)
  const plan = planRotation(requireFoundedAuthority(state), { members, load: issuing.load(), now: now() })
  const { phase, affected, converged, remaining, pacePerSecond, etaMs, stragglers, abort } = plan
  // With a root signer, this manager can sign with the root key even though that key is not in the log.
  const blockers = plan.blockers.filter(({ code }) => rootSigner === null || code !== 'root-key-elsewhere')
  const status = { phase, affected, converged, remaining, pacePerSecond, etaMs, stragglers, blockers, abort }
  // The phase `finishing` of an earlier rotation must not hide that the present root awaits its replacement.
  return phase === 'finishing' && requireFoundedAuthority(state).rotation?.policy.isExposed === true
    ? { ...status, phase: 'planned', converged: 0, remaining: affected, etaMs: null }
    : status
}

/**
 * Creates the operations that manage the root certificate. The manager's rotation driver does the remaining steps of a
 * root rotation.
 */
export function createRootHandlers(context: OperationContext, signal: AbortSignal): readonly OperationHandler[] {
  const { store, now, rootSigner } = context
  const status = (): RootAnswer => {
    const joinRules = [...valuesOfMap(store.state().joinRules.rules)].map(({ name }) => name).sort()
    return { ...buildRootRotationStatus(context), ...(joinRules.length === 0 ? {} : { joinRules }) }
  }
  return [
    defineHandler(readRootStatus, status),
    defineHandler(rotateRoot, async ({ exposed = false, evictAfterMs, tokenOverlapMs, certificates, privateKey }) => {
      if (certificates === undefined && privateKey !== undefined)
        throw new ClusterError('USAGE', 'the key of a root goes with its certificate; give both')
      const ownCa =
        certificates === undefined
          ? null
          : { certificates, privateKey: privateKey === undefined ? null : Uint8Array.from(privateKey) }
      const policy = {
        ...DEFAULT_ROTATION_POLICY,
        stragglers:
          evictAfterMs === undefined ? ({ mode: 'wait' } as const) : { mode: 'evict' as const, afterMs: evictAfterMs },
        tokenOverlapMs: tokenOverlapMs ?? DEFAULT_ROTATION_POLICY.tokenOverlapMs,
        drains: !exposed,
      }
      // The manager distrusts the system clock if the cluster was founded while the clock was ahead. The system clock
      // is trusted again here, so that the new root is valid immediately.
      context.believeClock()
      const record = (root: string, at: number) =>
        buildAuditCommand(store.caller.by, rotateRoot.path, at, [toRootTarget(root, ownCa !== null)])
      await startRootRotation(ownCa, policy, { store, rootSigner, now, signal, record })
      return status()
    }),
    defineHandler(awaitRootRotation, () => {
      const { rotation, roots } = requireFoundedAuthority(store.state())
      const isOver = rotation === null || (rotation.phase === 'finishing' && rotation.policy.isExposed !== true)
      const oldRoot = isOver ? null : roots[0].certificate
      return async function* (until) {
        for await (const state of store.watch({ signal: until })) {
          const { rotation, roots } = requireFoundedAuthority(state)
          if (rotation?.policy.isExposed === true) continue
          if (rotation !== null && rotation.phase !== 'finishing' && rotation.phase !== 'reverting') continue
          if (roots[0].certificate === oldRoot)
            throw new ClusterError('ROTATION_STOPPED', 'the root rotation was aborted, and the old root stays')
          yield status()
          return
        }
        until.throwIfAborted()
      }
    }),
    defineHandler(abortRootRotation, async () => {
      await store.commit(() => [{ part: 'authority', command: { type: 'abort-rotation', now: now() } }])
      return status()
    }),
  ]
}
