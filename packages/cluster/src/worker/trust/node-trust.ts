import { setTimeout as pause } from 'node:timers/promises'
import type { Clock } from '@leastwise/base'
import { SwarmError } from '@leastwise/swarm'
import { createTrust, openTrust, type Repository, type TrustParts } from '@leastwise/trust'
import { ClusterError, publicFace } from '../../errors.ts'
import { type AskManagers, managerSource } from './manager-source.ts'
import type { TrustMark } from './trust-mark.ts'

/** The operators that a node trusts, and where it reads what they have signed. */
export interface NodeTrust extends Omit<TrustParts, 'source'> {
  /** Where the signed metadata comes from. The node's managers unless given: they need the option `trustPublic`, and have not to be trusted. */
  readonly source?: TrustParts['source']
  /** The `root.json` of the operators, or its SHA-256 in hex. Take it from them. It is needed until the node has verified something with it. */
  readonly root: Uint8Array | string
  /** Where the node is, for work that the operators allow in certain zones only. */
  readonly zone?: string
}

/** What the operators of a node have signed. */
export interface SignedPolicy extends Pick<NodeTrust, 'now' | 'zone'> {
  /** What was verified last; null before anything was. */
  readonly repository: () => Repository | null
  /** Takes up what was published since. A source that does not answer is waited for a short time only. */
  readonly refresh: () => Promise<void>
  /** What is to be added to a refusal: why the last refresh failed; empty if it did not. */
  readonly failure: () => string
  /** Called after each refresh, and when the source has not answered in time. */
  readonly follow: (look: () => void) => void
}

/** With the wait between two looks at the source. */
type PolledTrust = NodeTrust & Partial<Pick<Clock, 'sleep'>>

/** This wait keeps no process alive. */
const rest: Clock['sleep'] = async (ms, { signal }) => {
  await pause(ms, undefined, { signal, ref: false })
}

/** How long everybody waits for a source that does not answer. What was verified last decides then. */
const PATIENCE_MS = 5_000

/** How often a node looks for news when nothing else makes it look. */
const LOOK_MS = 5 * 60_000

/**
 * Begins to trust the operators, or goes on.
 *
 * @param trust - Missing for a node that does whatever its managers say.
 * @param signal - When it fires, the node is over: nothing is kept any more.
 * @param managers - For a trust without a source.
 * @throws ClusterError `USAGE` when it is missing for a node that had one.
 */
export async function beginTrust(
  trust: PolledTrust | undefined,
  mark: TrustMark,
  signal: AbortSignal,
  managers?: AskManagers,
): Promise<SignedPolicy | null> {
  if (trust?.source !== undefined) return await openPolicy({ ...trust, source: trust.source }, mark, signal)
  if (trust !== undefined && managers !== undefined) return await openPolicyFrom(managers, trust, mark, signal)
  if (trust === undefined && !mark.isSet()) return null
  throw new ClusterError(
    'USAGE',
    'signatures of operators were asked for here before: name their root and source again, or remove the file trust-begun',
  )
}

/**
 * Has the node join before anything is verified: managers answer nobody without a certificate.
 *
 * @throws SwarmError `MANAGER_UNSIGNED` if the node has never verified anything, and cannot now.
 */
async function openPolicyFrom(
  managers: AskManagers,
  trust: PolledTrust,
  mark: TrustMark,
  signal: AbortSignal,
): Promise<SignedPolicy> {
  await managers.credentials()
  const source = managerSource(managers, signal)
  const policy = await openPolicy({ ...trust, source }, mark, signal, source.turn)
  // One manager may keep back what the others bring.
  for (const _ of managers.managers().slice(1)) if (policy.repository() === null) await policy.refresh()
  if (mark.isSet() || policy.repository() !== null) return policy
  throw new SwarmError(
    'MANAGER_UNSIGNED',
    `this node could verify nothing that its managers have brought from its operators${policy.failure()}`,
  )
}

async function openPolicy(
  { root, zone, sleep = rest, ...given }: PolledTrust & Pick<TrustParts, 'source'>,
  mark: TrustMark,
  signal: AbortSignal,
  /** Called after each refresh. */
  refreshed: () => void = () => undefined,
): Promise<SignedPolicy> {
  const save = async (bytes: Uint8Array): Promise<void> => {
    // A late answer must not replace what the next node here has seen.
    signal.throwIfAborted()
    await given.memory.save(bytes)
  }
  const parts = { ...given, memory: { load: given.memory.load, save } }
  const known = mark.isSet() || (await parts.memory.load()) !== null ? await openTrust(parts) : null
  // Whoever has verified nothing yet may have been given the wrong root.
  const isNew = known === null || (!mark.isSet() && known.repository() === null)
  const afresh = { ...parts, memory: { load: async () => await Promise.resolve(null), save } }
  const trust = isNew ? await createTrust(root, afresh) : known

  const followers = new Set<() => void>()
  let failure = ''
  let refreshing: Promise<void> | null = null
  let patience = Promise.resolve()
  const take = async (): Promise<void> => {
    try {
      await trust.refresh()
      if (!mark.isSet()) await mark.set()
      failure = ''
    } catch (error) {
      const { code, message } = publicFace(error)
      failure = `; what was published last is refused: ${code}: ${message}`
    } finally {
      refreshing = null
      refreshed()
    }
  }
  const refresh = async (): Promise<void> => {
    if (refreshing === null) {
      refreshing = take()
      const over = new AbortController()
      const late = pause(PATIENCE_MS, undefined, { signal: over.signal, ref: false }).catch(() => undefined)
      patience = Promise.race([refreshing, late]).finally(() => {
        over.abort()
      })
    }
    // All together wait for a slow source once.
    await patience
    // Also without an answer: what was verified last may have expired.
    for (const look of followers) look()
  }
  const look = async (): Promise<void> => {
    for (;;) {
      await sleep(LOOK_MS, { signal })
      await refresh()
    }
  }
  look().catch(() => undefined)
  await refresh()
  return {
    ...(zone === undefined ? {} : { zone }),
    now: parts.now,
    repository: trust.repository,
    refresh,
    failure: () => failure,
    follow: (follower) => followers.add(follower),
  }
}
