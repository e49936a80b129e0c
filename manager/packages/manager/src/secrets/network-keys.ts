import { systemRandom } from '@leastwise/base/node/crypto.ts'
import type { Job } from '@leastwise/contract'
import type { ManagerComponents } from '../ports/components.ts'
import { isKeyRotationDue, NETWORK_KEY_BYTES } from '../state/parts/network-ring.ts'
import { minNetworkKeyNumberOf } from '../state/restores/last-restore.ts'

const CHECK_INTERVAL_MS = 60_000

async function rotateNetworkKeysIfDue({ store, now }: Pick<ManagerComponents, 'now' | 'store'>): Promise<void> {
  const { networkKeys, evictions } = store.state()
  if (!isKeyRotationDue(networkKeys, { evictions: evictions.sequence, now: now() })) return
  const fresh = Array.from({ length: 3 }, () => systemRandom.bytes(NETWORK_KEY_BYTES))
  await store.commit((state) => [
    {
      part: 'networkKeys',
      command: {
        type: 'change',
        fresh,
        evictions: state.evictions.sequence,
        minNumber: minNetworkKeyNumberOf(state),
        now: now(),
      },
    },
  ])
}

/**
 * Rotates the network keys while the manager runs, if the cluster has network keys. If `isAsked` is true, the function
 * also creates the first keys.
 *
 * @throws the reason of the job's signal.
 */
export async function keepRotatingNetworkKeys(
  { store, now, sleep, isAsked }: Pick<ManagerComponents, 'now' | 'sleep' | 'store'> & { readonly isAsked: boolean },
  job: Job,
): Promise<void> {
  for (;;) {
    if (isAsked || store.state().networkKeys !== null)
      await rotateNetworkKeysIfDue({ store, now }).then(job.succeeded, job.failed)
    await sleep(CHECK_INTERVAL_MS, { signal: job.signal })
  }
}
