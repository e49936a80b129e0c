import { hostname } from 'node:os'
import { joinSignals } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node'
import {
  ClusterError,
  certificateSerialOf,
  formatAddress,
  type NodeAnnouncement,
  translateFileSystemError,
} from '@leastwise/contract'
import { checkUnusedJoinToken, createTrustRefreshTracker, parseOrigins, serveIdentityEndpoint } from '@leastwise/peer'
import { type NodeTrust, openTrustPolicy } from '@leastwise/peer/node-trust'
import { type AgentEvent, type NodeCredentials, type NodeDescription, SwarmError } from '@leastwise/swarm'
import { openNodeDirectory } from '../directory/node-directory.ts'
import { createRejoiner } from '../joining/rejoin.ts'
import { createManagerSyncedClock } from '../peers/manager-time.ts'
import { createNodeTls } from '../peers/node-tls.ts'
import { createNodeSecretReader } from '../secrets/node-secrets.ts'
import type { NodeSettings } from '../settings/node-settings.ts'
import { createRuleJoin } from '../settings/rule-join.ts'
import { createAbilityLabels } from './ability-labels.ts'
import { openExecutor } from './open-executor.ts'
import { runSessions, type SessionsEnd } from './run-sessions.ts'

export function evictedError({ join }: Pick<NodeSettings, 'join'>): SwarmError {
  const remedy =
    join === undefined
      ? 'start it with a new token'
      : 'it needs its join rule and a newer JWT, and after node rm a new pod'
  return new SwarmError('NODE_EVICTED', `this node was removed from the cluster; to join again, ${remedy}`)
}

export const nodeClosedError = (): ClusterError => new ClusterError('NODE_CLOSED', 'the node was closed; open it again')

const describeThisNode = (labels: NodeDescription['labels'], name = hostname()): NodeDescription => ({
  hostname: name,
  architecture: process.arch,
  os: process.platform,
  nanoCpus: 0,
  memoryBytes: 0,
  engineVersion: 'leastwise',
  labels,
  plugins: [],
  tls: null,
})

/**
 * Compares the join token with the identity that the node already has. If the token belongs to another cluster, the
 * controller `refused` is aborted.
 */
const checkTokenMatchesCluster = async (
  { announce, clock = systemClock, managers, openLink, token }: NodeSettings,
  { clusterId, trustBundle }: NodeCredentials,
  signal: AbortSignal,
  refused: AbortController,
): Promise<() => void> =>
  await checkUnusedJoinToken({
    announce,
    clock,
    signal,
    clusterId,
    trustBundle,
    token: token.peek,
    addresses: managers.map(formatAddress),
    ...(openLink === undefined ? {} : { openLink }),
    refuse: (error) => {
      refused.abort(error)
    },
  })

/** Opens the node's stored state, and joins if the node has no identity that it may use. */
async function openNodeState(settings: NodeSettings, life: AbortSignal) {
  const { announce, readerKey, openHome = openNodeDirectory, clock = systemClock } = settings
  const seen = { isTokenUsed: false, isIdentityUnchecked: false }
  const obtain: NodeSettings['token']['obtain'] = (until) => {
    seen.isTokenUsed = true
    return settings.token.obtain(until)
  }
  const onIdentityUnchecked = (): void => {
    seen.isIdentityUnchecked = true
  }
  const refreshes = createTrustRefreshTracker(announce)
  const reader =
    readerKey === undefined
      ? null
      : await (await import('../sealed/node-reader.ts')).openNodeReader(readerKey, settings)
  const home = await openHome(
    { ...settings, token: { ...settings.token, obtain }, onIdentityUnchecked },
    async (path, mark, managers, memory) => {
      const open = async (trust: NodeTrust | undefined) =>
        await openTrustPolicy(
          trust && { ...trust, sleep: clock.sleep, onRefresh: refreshes.note },
          mark,
          life,
          managers,
        )
      return await (reader?.openPolicy(path, memory, open) ?? open(settings.trust?.(path)))
    },
  )
  return { home, reader, refreshes, ...seen }
}

/** Converts an event of the node's agent to an announcement; null if it is not announced. */
function toNodeAnnouncement(event: AgentEvent): NodeAnnouncement | null {
  if (event.type === 'managers') return null
  if (event.type === 'renewal-scheduled') return { event: event.type, when: event.at }
  if (event.type === 'renewed' || event.type === 'trust-bundle') {
    const serial = certificateSerialOf(event.credentials)
    const { notAfter } = event.credentials
    return event.type === 'renewed'
      ? { event: event.type, serial, notAfter, reason: event.reason }
      : { event: event.type, serial, notAfter }
  }
  const { type, ...facts } = event
  return { ...facts, event: type } as NodeAnnouncement
}

/**
 * Runs a node until the signal fires or the node is evicted. A node without an identity joins first.
 *
 * @returns how the node ended.
 */
export async function runNode(settings: NodeSettings): Promise<'evicted' | 'stopped'> {
  const { directory, serveAt, announce, joined } = settings
  const { clock = systemClock, observer } = settings
  const over = new AbortController()
  const refused = new AbortController()
  using stopped = joinSignals(settings.signal, refused.signal)
  const { signal } = stopped
  try {
    const life = joinSignals(signal, over.signal).signal
    const { join } = settings
    const { home, reader, refreshes, isTokenUsed, isIdentityUnchecked } = await openNodeState(settings, life)
    const { evictions, policy } = home
    let { credentials, recoveryKey } = home
    let executor = await openExecutor(settings, home, credentials, reader).catch(async (error: unknown) => {
      await home.leave('stopped')
      throw error
    })
    const obstacle = executor.programs?.findObstacle() ?? null
    if (obstacle !== null) announce({ event: 'programs-unavailable', ...obstacle })
    const labels = createAbilityLabels(settings, refreshes, () => executor.programs)
    const reading = createNodeSecretReader({
      clock,
      announce,
      openSealed: policy === null ? undefined : reader?.openGrants(policy),
    })
    const byRule = join === undefined || credentials.temporary !== true ? null : createRuleJoin(join, clock)
    const ruleClient = join && createRejoiner(join.rule, settings, home, life)
    const rejoiner = byRule === null ? undefined : ruleClient
    // A node that joined by a rule normally leaves the cluster when it stops. With `jwtFile` the node stays a member,
    // because after a restart the file may still hold the used JWT. With `multiProcess` the node stays a member,
    // because other processes may still use the node.
    const staysMember = byRule === null || join?.jwtFile !== undefined || settings.multiProcess === true
    const leavesByRule = (): boolean => !staysMember && settings.signal.aborted
    const leaves = (): boolean => settings.leaves?.() === true || leavesByRule()
    const { acceptStaleEvictions } = settings
    const time = createManagerSyncedClock(clock, life, acceptStaleEvictions)
    const origins = parseOrigins('openNode', settings.origin)
    const own = createNodeTls(credentials, { evictions, acceptStaleEvictions, announce, policy, time, origins })
    const adopt = (next: NodeCredentials): void => {
      credentials = next
      own.adopt(next)
      observer?.onCredentials(next)
    }
    let endService = (): void => undefined
    let sessions: SessionsEnd | null = null
    let evicted = false
    try {
      const reportToken = isTokenUsed ? null : await checkTokenMatchesCluster(settings, credentials, life, refused)
      refused.signal.throwIfAborted()
      if (serveAt !== null) endService = await serveIdentityEndpoint(serveAt, { tls: own.tls, announce })
      const nodeId = (): string => credentials.nodeId
      joined?.({ credentials, nodeId, evictions, http: own.http, secrets: reading.secrets, tls: own.tls })
      const onEvent = async (event: AgentEvent): Promise<boolean> => {
        if (event.type === 'renewed' || event.type === 'trust-bundle') adopt(event.credentials)
        const announcement = event.type === 'evicted' ? null : toNodeAnnouncement(event)
        if (announcement !== null) announce(announcement)
        if (event.type !== 'disconnected') return false
        if (event.code === 'MANAGER_UNTRUSTED') reportToken?.()
        return event.code === 'MANAGER_REFUSED' && (await rejoiner?.isLost(credentials)) === true
      }
      const serve = async (): Promise<SessionsEnd> =>
        await runSessions(settings, {
          home,
          credentials,
          executor,
          description: describeThisNode(reading.labels, settings.name),
          worker: { ...reading.wrap(executor.worker), labels },
          ...(recoveryKey === null ? {} : { recoveryKey }),
          ...(byRule === null ? {} : { renewalJwt: byRule.jwt }),
          onFormerRoots: (drain) => {
            own.onFormerRoots(drain)
            observer?.onFormerRoots(drain)
          },
          onManagerTime: (skew) => {
            time.measure(skew)
            observer?.onClockSkew(skew)
          },
          onEvent,
          onStop: async (tasksEnded) => {
            // The node's other processes keep running, and no other process can take over before the tasks have ended.
            if (settings.multiProcess === true) await tasksEnded
            await reading.close(nodeClosedError())
          },
          leaves,
          signal,
        })
      // No session is opened before the comparison, so the node gets no secret and no task of another zone.
      for (
        let fits = !isIdentityUnchecked || (await ruleClient?.awaitComparison(credentials)) === true;
        ;
        fits = true
      ) {
        sessions = fits ? await serve() : null
        evicted = sessions?.isLost ?? true
        if (!evicted || rejoiner === undefined || signal.aborted) break
        announce({ event: 'identity-lost', nodeId: credentials.nodeId })
        evicted = false
        reading.forget()
        await executor.close()
        const next = await rejoiner.rejoin(credentials).catch((error: unknown) => {
          // The node is being stopped. If it was to leave the cluster, it has nothing left to do.
          if (!leaves()) throw error
          return null
        })
        evicted = next === null
        if (next === null) break
        adopt(next)
        recoveryKey = null
        executor = await openExecutor(settings, home, next, reader)
      }
      if (evicted) announce({ event: 'evicted' })
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      evicted ||= (await sessions?.hasLeft().catch(() => false)) === true
      const reason = evicted ? evictedError(settings) : nodeClosedError()
      own.end(reason)
      void reading.close(reason)
      endService()
      own.close()
      const left = await executor.close()
      await home.leave(evicted ? 'evicted' : 'stopped')
      announce({ event: 'wiped', ...left })
    }
    if (leavesByRule() && settings.leaves?.() !== true) return 'stopped'
    if (evicted) return 'evicted'
    refused.signal.throwIfAborted()
    await sessions?.hasLeft()
    return 'stopped'
  } catch (error) {
    if (settings.signal.aborted && error === settings.signal.reason) return 'stopped'
    throw translateFileSystemError(error, directory)
  } finally {
    over.abort()
  }
}
