import { DEFAULT_ROTATION_POLICY, planRotation } from '@leastwise/identity'
import type { RootAnswer } from '../../contract/answers.ts'
import { text, wholeNumberOrNull } from '../../contract/fields.ts'
import type { Operation } from '../../contract/operator-request.ts'
import type { OwnCa } from '../ca/root/new-root.ts'
import { rotationMembers } from '../ca/root/rotation-driver.ts'
import { startRotation } from '../ca/root/start-rotation.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { OperationContext } from './operation-context.ts'

/** Returns the CA that came with the request; null if the cluster should create one. */
function ownCaIn(body: Readonly<Record<string, unknown>>): OwnCa | null {
  if ((body['certificates'] ?? null) === null) return null
  return {
    certificates: text(body, 'certificates'),
    privateKey:
      (body['privateKey'] ?? null) === null ? null : Uint8Array.from(Buffer.from(text(body, 'privateKey'), 'base64')),
  }
}

/** Returns the progress of the root rotation. */
export function rootStatus({ nodeId, store, presence, now, rootSigner, issuing }: OperationContext): RootAnswer {
  const state = store.state()
  const members = rotationMembers(state, nodeId, presence)
  const plan = planRotation(foundedCluster(state), { members, load: issuing.load(), now: now() })
  const { phase, affected, converged, remaining, pacePerSecond, etaMs, stragglers, abort } = plan
  // The root signer of this manager signs for the root, wherever its key is.
  const blockers = plan.blockers.filter(({ code }) => rootSigner === null || code !== 'root-key-elsewhere')
  return { phase, affected, converged, remaining, pacePerSecond, etaMs, stragglers, blockers, abort }
}

/** The operator's commands for the root. The manager's rotation driver does the remaining work. */
export function rootOperations(context: OperationContext, signal: AbortSignal): Record<string, Operation> {
  const { store, now, rootSigner } = context
  const status = (): RootAnswer => rootStatus(context)
  return {
    'root/status': status,
    'root/rotate': async (request) => {
      const body = request.body()
      const evictAfterMs = wholeNumberOrNull(body, 'evictAfterMs')
      const policy = {
        ...DEFAULT_ROTATION_POLICY,
        stragglers:
          evictAfterMs === null ? ({ mode: 'wait' } as const) : { mode: 'evict' as const, afterMs: evictAfterMs },
        tokenOverlapMs: wholeNumberOrNull(body, 'tokenOverlapMs') ?? DEFAULT_ROTATION_POLICY.tokenOverlapMs,
        drains: body['exposed'] !== true,
      }
      // The cluster may have been founded while the clock was ahead. Its new root must not be from the future, too.
      context.believeClock()
      await startRotation(ownCaIn(body), policy, { store, rootSigner, now, signal })
      return status()
    },
    'root/abort': async () => {
      await store.commit(() => [{ part: 'authority', command: { type: 'abort-rotation', now: now() } }])
      return status()
    },
  }
}
