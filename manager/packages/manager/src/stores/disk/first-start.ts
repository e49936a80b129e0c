import { ClusterError, formatAddress } from '@leastwise/contract'
import { DEFAULT_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import { clearWrapper } from '@leastwise/raftlog/keys/key-wrapper.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { openExternalCaForNewCluster } from '../../ca/root/external-ca.ts'
import { createRootCa, importSuppliedCa } from '../../ca/root/new-root.ts'
import { toNewClusterAuthority } from '../../founding/new-cluster.ts'
import { createClusterOnDisk } from '../../founding/state-directory.ts'
import { createWrapperFromUnlockKeyInput } from '../../keys/lock-wrapper.ts'
import type { ExternalRootKeyAccess, NewClusterAuthority } from '../../ports/root-signer.ts'
import type { ManagerSettings } from '../../settings/manager-settings.ts'
import { EARLIEST_PLAUSIBLE_TIME } from '../../state/restores/last-restore.ts'

/** The options that say where the cluster's state and its root key will be stored. */
export interface FirstStartOptions
  extends ExternalRootKeyAccess,
    Pick<ManagerSettings, 'anchoring' | 'join' | 'ownCa' | 'shared' | 'signal' | 'waitForManagerMs'> {}

/**
 * Returns the CA that the options specify for a new cluster. Null means that a new root is created, with its key in the
 * log.
 */
export async function openNewClusterAuthority(
  { externalCa, rootSigner, ownCa, signal }: Pick<FirstStartOptions, 'externalCa' | 'ownCa' | 'rootSigner' | 'signal'>,
  now: number,
): Promise<NewClusterAuthority | null> {
  // An external CA with `forNextRoot` is meant for the next root rotation, so it is not used to create the cluster.
  if (externalCa !== null && externalCa.forNextRoot !== true)
    return await openExternalCaForNewCluster(externalCa, { now, signal })
  if (ownCa === null)
    return rootSigner === null ? null : await toNewClusterAuthority(await createRootCa(rootSigner, { now }))
  const { certificates, privateKey } = ownCa
  if (privateKey === null)
    throw new ClusterError('USAGE', 'the key of your own CA is missing; name its file with --ca-key')
  return await toNewClusterAuthority(
    await importSuppliedCa({ certificates, privateKey }, { now, lifetimeMs: DEFAULT_LIFETIME_MS }),
  )
}

/** @throws ClusterError `CLOCK_WRONG` */
export function requirePlausibleCurrentTime(): number {
  const now = Date.now()
  if (now < EARLIEST_PLAUSIBLE_TIME)
    throw new ClusterError(
      'CLOCK_WRONG',
      `the clock of this machine says ${new Date(now).toISOString()}, which is before this program was made; set it, and then found the cluster`,
    )
  return now
}

/** Runs `store` with the key wrapper of the first start. The unlock key is wiped afterwards. */
export async function withFirstKeyWrapper<Result>(
  { firstUnlockKey }: Pick<ManagerSettings, 'firstUnlockKey'>,
  store: (wrapper: KeyWrapper) => Promise<Result>,
): Promise<Result> {
  const unlockKey = firstUnlockKey()
  if (unlockKey === null) return await store(clearWrapper)
  const wrapper = createWrapperFromUnlockKeyInput(unlockKey)
  return await store(wrapper).finally(wrapper.forget)
}

/** Founds a cluster, or joins an existing one. */
export async function createOrJoinCluster(
  directory: string,
  options: FirstStartOptions,
  wrapper: KeyWrapper,
): Promise<void> {
  const { shared, anchoring, join, signal, waitForManagerMs } = options
  if (join !== null) {
    if (shared === null)
      throw new ClusterError('USAGE', 'several managers need a common log in etcd; add --engine etcd and its options')
    const [first = '', ...rest] = join.managers.map(formatAddress)
    await shared.join(directory, {
      addresses: [first, ...rest],
      token: join.token(),
      signal,
      waitForManagerMs,
      wrapper,
    })
    return
  }
  const now = requirePlausibleCurrentTime()
  const authority = await openNewClusterAuthority(options, now)
  try {
    await (shared?.found ?? createClusterOnDisk)(directory, {
      now,
      signal,
      wrapper,
      ...(authority === null ? {} : { authority }),
      ...(anchoring === null ? {} : { anchoring }),
    })
  } catch (error) {
    await authority?.discard()
    throw error
  }
}
