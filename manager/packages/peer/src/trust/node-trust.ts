import { setTimeout as pause } from 'node:timers/promises'
import { type Clock, createNotifier } from '@leastwise/base'
import { ClusterError, isFingerprint, toPublicError } from '@leastwise/contract'
import { SwarmError } from '@leastwise/swarm'
import type { MetadataSource, Repository, Trust, TrustParts } from '@leastwise/trust'
import type { ManagerMetadataSourceOptions } from './manager-source.ts'
import { type AddedSource, createSourceTurns } from './source-turns.ts'
import type { MetadataVerifiedMarker } from './trust-mark.ts'

/** The operators that a node trusts, and the source of the metadata that they have signed. */
export interface NodeTrust extends Omit<TrustParts, 'source'> {
  /**
   * The source of the signed metadata. The default is the node's managers.
   * The source does not have to be trusted.
   *
   * Managers answer a node only after it has joined. Until the node has verified what the operators have signed, the
   * node runs no task and accepts no secret. If the verification fails at the first start, the node ends with
   * `MANAGER_UNSIGNED`, and the next start needs no other token.
   *
   * A compromised manager can consume the token of a node that joins through that manager. In that case, remove the
   * node's data directory, and let the node join through another manager with a new token.
   */
  readonly source?: TrustParts['source']
  /**
   * The operators' `root.json`, or its SHA-256 in hex. Get this value directly from the operators. The value is
   * required until the node has used it to verify metadata for the first time.
   */
  readonly root: Uint8Array | string
  /** The node's zone. It is used for tasks that the operators allow only in certain zones. */
  readonly zone?: string
}

/** The policy that a node's operators have signed, kept up to date. */
export interface SignedPolicy extends Pick<NodeTrust, 'now' | 'zone'> {
  /** The metadata that was verified last; null before the first verification. */
  readonly repository: () => Repository | null
  /** Whether the operators have signed for the manager whose key has this fingerprint. */
  readonly admitsManager: (fingerprint: string) => boolean
  /** Fetches newly published metadata. It waits only a short time for a source that does not answer. */
  readonly refresh: () => Promise<void>
  /** Refreshes, and reads a further source from now on. It first waits for a refresh that has begun without it. */
  readonly addSource: (added: AddedSource) => Promise<void>
  /** Returns why the last refresh failed, as text to append to an error message; empty if it succeeded. */
  readonly failure: () => string
  /** Registers a function to call after each refresh, and when the source has not answered in time. */
  readonly follow: (look: () => void) => void
}

/** Why a refresh of the signed metadata failed. */
export interface RefreshFailure {
  readonly code: string
  readonly message: string
}

/** The trust options, with the function that waits between two polls of the source. */
interface PollingTrustOptions extends NodeTrust, Partial<Pick<Clock, 'sleep'>> {
  /** Called with the outcome of each refresh; with null for a success. */
  readonly onRefresh?: (failure: RefreshFailure | null) => void
}

/** A sleep that does not keep the process alive. */
const sleepWithoutKeepingProcessAlive: Clock['sleep'] = async (ms, { signal }) => {
  await pause(ms, undefined, { signal, ref: false })
}

/** How long callers wait for a source that does not answer. After that, the metadata that was verified last applies. */
const MAX_METADATA_WAIT_MS = 5_000

/** How often a node polls for new metadata when nothing else causes a refresh. */
const POLL_INTERVAL_MS = 5 * 60_000

/**
 * Opens the signed policy of a node, for the first time or after a restart.
 *
 * @param trust - Undefined for a node that trusts its managers fully.
 * @param signal - Aborts when the node stops. Nothing is saved after that.
 * @param managers - Used if `trust` has no source.
 * @throws ClusterError `USAGE` if `trust` is undefined, but the node was started with `trust` before.
 */
export async function openTrustPolicy(
  trust: PollingTrustOptions | undefined,
  mark: MetadataVerifiedMarker,
  signal: AbortSignal,
  managers?: ManagerMetadataSourceOptions,
): Promise<SignedPolicy | null> {
  if (trust?.source !== undefined) return await openPolicyFromSource({ ...trust, source: trust.source }, mark, signal)
  if (trust !== undefined && managers !== undefined) return await openPolicyFromManagers(managers, trust, mark, signal)
  if (trust === undefined && !mark.isSet()) return null
  throw new ClusterError(
    'USAGE',
    'signatures of operators were required here before; give their root and source again, or remove the file trust-begun',
  )
}

/**
 * Opens the policy with the managers as its source. The node joins before anything is verified, since managers answer
 * only peers with a certificate.
 *
 * @throws SwarmError `MANAGER_UNSIGNED` if the node has never verified any metadata, and cannot now.
 */
async function openPolicyFromManagers(
  managers: ManagerMetadataSourceOptions,
  trust: PollingTrustOptions,
  mark: MetadataVerifiedMarker,
  signal: AbortSignal,
): Promise<SignedPolicy> {
  await managers.credentials()
  const { createManagerMetadataSource } = await import('./manager-source.ts')
  const source = createManagerMetadataSource(managers, signal)
  const policy = await openPolicyFromSource({ ...trust, source }, mark, signal, source.turn)
  // Each of the other managers is tried, because one manager may withhold metadata that the others serve.
  for (const _ of managers.managers().slice(1)) if (policy.repository() === null) await policy.refresh()
  if (mark.isSet() || policy.repository() !== null) return policy
  throw new SwarmError(
    'MANAGER_UNSIGNED',
    `this node could not verify any signed metadata from its managers${policy.failure()}`,
  )
}

async function openOrCreateTrust(
  root: NodeTrust['root'],
  given: TrustParts,
  mark: MetadataVerifiedMarker,
  signal: AbortSignal,
): Promise<Trust> {
  // A node that requires no signatures never loads this package.
  const { createTrust, openTrust } = await import('@leastwise/trust')
  const save = async (bytes: Uint8Array): Promise<void> => {
    // Stops here if the node has stopped. A late answer must not overwrite data that a newer node has saved in the same
    // directory.
    signal.throwIfAborted()
    await given.memory.save(bytes)
  }
  const { dialect, digest, keys, source, now } = given
  const parts = { dialect, digest, keys, source, now, memory: { load: given.memory.load, save } }
  const known = mark.isSet() || (await parts.memory.load()) !== null ? await openTrust(parts) : null
  // If no metadata was verified yet, the stored root is replaced by the option `root`. The stored root may have been
  // wrong.
  const isNew = known === null || (!mark.isSet() && known.repository() === null)
  const withoutMemory = { ...parts, memory: { load: async () => await Promise.resolve(null), save } }
  return isNew ? await createTrust(root, withoutMemory) : known
}

async function openPolicyFromSource(
  {
    root,
    zone,
    sleep = sleepWithoutKeepingProcessAlive,
    onRefresh,
    ...given
  }: PollingTrustOptions & Pick<TrustParts, 'source'>,
  mark: MetadataVerifiedMarker,
  signal: AbortSignal,
  /** Called after each refresh. */
  refreshed: () => void = () => undefined,
): Promise<SignedPolicy> {
  const { admitManager } = await import('@leastwise/trust')
  const sources = createSourceTurns(given.source)
  const trust = await openOrCreateTrust(root, { ...given, source: sources.source }, mark, signal)

  const checked = createNotifier()
  let failure = ''
  let refreshing: Promise<void> | null = null
  let limitedWait = Promise.resolve()
  const note = (outcome: RefreshFailure | null): void => {
    failure = outcome === null ? '' : `; the last refresh of the metadata failed: ${outcome.code}: ${outcome.message}`
    if (!signal.aborted) onRefresh?.(outcome)
  }
  const take = async (): Promise<void> => {
    try {
      await sources.readEach(trust.refresh)
      if (!mark.isSet()) await mark.set()
      note(null)
    } catch (error) {
      note(toPublicError(error))
    } finally {
      refreshing = null
      refreshed()
    }
  }
  const giveUp = (late: Promise<void>): void => {
    note({
      code: 'SOURCE_UNREACHABLE',
      message: `the source has not answered within ${MAX_METADATA_WAIT_MS / 1000} seconds`,
    })
    // The listeners are also called when the source answers after the timeout, because the new metadata may revoke a
    // manager or a running task.
    void late.then(() => {
      if (!signal.aborted) checked.notify()
    })
  }
  const refresh = async (): Promise<void> => {
    if (refreshing === null) {
      const taking = take()
      refreshing = taking
      const over = new AbortController()
      const late = pause(MAX_METADATA_WAIT_MS, undefined, { signal: over.signal, ref: false }).then(
        () => {
          giveUp(taking)
        },
        () => undefined,
      )
      limitedWait = Promise.race([refreshing, late]).finally(() => {
        over.abort()
      })
    }
    // Concurrent callers wait for the same refresh, with one common time limit.
    await limitedWait
    // The listeners are called even without an answer, since the last verified metadata may have expired.
    checked.notify()
  }
  const look = async (): Promise<void> => {
    for (;;) {
      await sleep(POLL_INTERVAL_MS, { signal })
      await refresh()
    }
  }
  look().catch(() => undefined)
  await refresh()
  return {
    ...(zone === undefined ? {} : { zone }),
    now: given.now,
    repository: trust.repository,
    admitsManager: (fingerprint) => admitManager(trust.repository(), fingerprint, given.now()),
    refresh,
    addSource: async (added) => {
      sources.add(added)
      await refreshing
      await refresh()
    },
    failure: () => failure,
    follow: checked.listen,
  }
}

const isMetadataSource = (source: Partial<MetadataSource> | null): boolean => typeof source?.fetch === 'function'

/** Returns what is wrong with the option `trust`, or null. JavaScript callers can pass any value. */
export function describeInvalidTrustOption(trust: Partial<NodeTrust> | null): string | null {
  const whole = 'trust has to be { root, ...systemTrust({ file, source }) }'
  if (typeof trust !== 'object' || trust === null) return whole
  const { root, memory, source } = trust
  if (!(root instanceof Uint8Array || (typeof root === 'string' && isFingerprint(root))))
    return 'trust.root has to be the bytes of root.json, or their SHA-256 in hex'
  if (typeof memory?.load !== 'function') return `trust.memory is missing or invalid; ${whole}`
  if (source === undefined || isMetadataSource(source)) return null
  return 'trust.source has to be directorySource(PATH) or httpSource(URL)'
}
