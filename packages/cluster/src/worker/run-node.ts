import { hostname } from 'node:os'
import type { Writable } from 'node:stream'
import type { Clock, HeldEvictions } from '@leastwise/identity'
import { systemClock, systemRandom } from '@leastwise/identity/node'
import { type AgentOptions, type NodeCredentials, type NodeDescription, SwarmError } from '@leastwise/swarm'
import { type LinkOptions, type PendingKey, type RunAgentOptions, runAgent } from '@leastwise/swarm/node'
import type { AnnounceNode } from '../cli/output/announce.ts'
import { checkUnusedToken } from '../contract/unused-token.ts'
import { ClusterError } from '../errors.ts'
import { serveNodes } from '../services/service.ts'
import type { ServiceTls } from '../services/service-tls.ts'
import { type Address, formatAddress } from '../system/address.ts'
import { describeSystemError } from '../system/data-directory.ts'
import { sleepUntilWoken } from '../system/sleepers.ts'
import { announcementOf } from './agent-announcement.ts'
import { openNodeDirectory } from './node-directory.ts'
import { createNodeTls } from './node-tls.ts'
import type { DeliveryPlace } from './secrets/mount.ts'
import { zoneOfNode } from './secrets/secret-reach.ts'
import { createExecutor } from './tasks/executor.ts'
import type { TaskHandler } from './tasks/task-handler.ts'
import type { TaskHistory } from './tasks/task-history.ts'
import { admissionBy } from './trust/admission.ts'
import type { AskManagers } from './trust/manager-source.ts'
import { beginTrust, type NodeTrust, type SignedPolicy } from './trust/node-trust.ts'
import { linksToManagers } from './trust/signed-managers.ts'
import type { TrustMark } from './trust/trust-mark.ts'

/** A node that has its identity. */
export interface JoinedNode {
  readonly credentials: NodeCredentials
  readonly evictions: HeldEvictions
  readonly tls: ServiceTls
}

/** What a node needs to join and to work. */
export interface NodeSettings extends LinkOptions {
  readonly directory: string
  /** Where managers are; one is enough. */
  readonly managers: readonly [Address, ...Address[]]
  /** Asked for others before each new try. */
  readonly findManagers?: () => readonly string[]
  /** Needed when the node has no identity yet. Otherwise it is `optional`, and only compared with the identity. */
  readonly token: (need?: 'optional') => string
  /** What it calls itself; the name of this machine unless given. */
  readonly name?: string
  /** A directory in memory for secrets; null for one of the node's own choice. */
  readonly secrets: string | null
  /** Lets secrets go to the disk where the system has no memory for them. */
  readonly writeSecretsToDisk?: boolean
  /** Where to answer other nodes; null for nowhere. */
  readonly serveAt: Address | null
  /** Directories that tasks may use although the node is not root. */
  readonly share: readonly string[]
  /** What does the tasks that have a specification in place of a command. */
  readonly handler?: Promise<TaskHandler>
  /** Given where the node keeps its own, whose signatures tasks need; they need none unless given. */
  readonly trust?: (home: string) => NodeTrust
  /** Gets what the commands of tasks print; nobody does unless given. */
  readonly echo?: Writable
  readonly announce: AnnounceNode
  /** Told once, when the node has its identity. */
  readonly joined?: (node: JoinedNode) => void
  readonly onNetworkKeys?: AgentOptions['onNetworkKeys']
  readonly signal: AbortSignal
  /** Fires with `signal` or after it, and ends the grace periods of the tasks. */
  readonly kill?: AbortSignal
  /** {@link openNodeDirectory} unless given. */
  readonly openHome?: (settings: NodeSettings, beginTrust: BeginTrust) => Promise<NodeHome>
  /** The system's unless given. */
  readonly clock?: Clock
}

/** Called before a node joins, or meets any manager, with where it keeps its own. Whoever trusts without a source has it join first. */
export type BeginTrust = (home: string, mark: TrustMark, managers: AskManagers) => Promise<SignedPolicy | null>

/** What a node keeps, and where its tasks find their secrets. */
export interface NodeHome
  extends Pick<AgentOptions, 'managers' | 'saveCredentials' | 'saveManagers'>,
    Required<Pick<RunAgentOptions, 'saveRecoveryKey'>> {
  /** No task sees it. */
  readonly path: string
  readonly credentials: NodeCredentials
  readonly evictions: HeldEvictions
  readonly history: TaskHistory
  /** What its operators have signed; null for a node that does whatever its managers say. */
  readonly policy: SignedPolicy | null
  readonly place: DeliveryPlace
  /** Null when no request for the next identity is under way. */
  readonly recoveryKey: PendingKey | null
  /** Called once, when everything else has ended. A node that was thrown out forgets what it knew. */
  readonly leave: (end: 'evicted' | 'stopped') => Promise<void>
}

export const thrownOut = (): SwarmError =>
  new SwarmError('NODE_EVICTED', 'this node was removed from the cluster; to join again, start it with a new token')

const description = (name = hostname()): NodeDescription => ({
  hostname: name,
  architecture: process.arch,
  os: process.platform,
  nanoCpus: 0,
  memoryBytes: 0,
  engineVersion: 'leastwise',
  labels: {},
  plugins: [],
  tls: null,
})

/**
 * Joins if it has no identity yet, and works until the signal fires or the node is thrown out.
 *
 * @returns how it ended.
 */
export async function runNode(settings: NodeSettings): Promise<'evicted' | 'stopped'> {
  const { directory, serveAt, share, handler, echo = null, announce, joined } = settings
  const { openHome = openNodeDirectory, openLink, clock = systemClock } = settings
  const over = new AbortController()
  const refused = new AbortController()
  const signal = AbortSignal.any([settings.signal, refused.signal])
  const token = { isUsed: false }
  const useToken = (): string => {
    token.isUsed = true
    return settings.token()
  }
  try {
    const life = AbortSignal.any([signal, over.signal])
    const home = await openHome({ ...settings, token: useToken }, async (path, mark, managers) => {
      const trust = settings.trust?.(path)
      return await beginTrust(trust && { ...trust, sleep: clock.sleep }, mark, life, managers)
    })
    const { credentials, evictions, history, recoveryKey, policy } = home
    const executor = createExecutor({
      ...home.place,
      share,
      ...(handler === undefined ? {} : { handler }),
      ...(policy === null ? {} : { admission: admissionBy(policy) }),
      dataDirectory: home.path,
      nodeId: credentials.nodeId,
      zone: zoneOfNode(credentials.certificateChain),
      history,
      echo,
      announce,
      clock,
    })
    let evicted = false
    // The session outlives the tasks, so that the manager hears how they ended, and the node hears of an eviction.
    const session = new AbortController()
    const leave = (): void => {
      const killed =
        settings.kill === undefined ? [] : [sleepUntilWoken(new Set(), AbortSignal.any([settings.kill, over.signal]))]
      const told = Promise.race([executor.stop(), ...killed])
        .then(executor.wipe)
        .then(executor.told)
      void told
        .catch(() => undefined)
        .then(() => {
          session.abort(signal.reason)
        })
    }
    signal.addEventListener('abort', leave)
    if (signal.aborted) leave()
    const own = createNodeTls(credentials, { evictions, announce, policy })
    let endService = (): void => undefined
    try {
      const reportToken = token.isUsed
        ? null
        : await checkUnusedToken({
            ...{
              announce,
              clock,
              signal: life,
              clusterId: credentials.clusterId,
              trustBundle: credentials.trustBundle,
            },
            ...{ token: () => settings.token('optional'), addresses: settings.managers.map(formatAddress) },
            ...(openLink === undefined ? {} : { openLink }),
            refuse: (error) => {
              refused.abort(error)
            },
          })
      refused.signal.throwIfAborted()
      if (serveAt !== null) endService = await serveNodes(serveAt, { tls: own.tls, announce })
      joined?.({ credentials, evictions, tls: own.tls })
      const agent = runAgent({
        credentials,
        managers: home.managers,
        ...(settings.findManagers === undefined ? {} : { findManagers: settings.findManagers }),
        description: description(settings.name),
        worker: executor.worker,
        evictions,
        ...(recoveryKey === null ? {} : { recoveryKey }),
        saveRecoveryKey: home.saveRecoveryKey,
        saveCredentials: home.saveCredentials,
        saveManagers: home.saveManagers,
        ...(settings.onNetworkKeys === undefined ? {} : { onNetworkKeys: settings.onNetworkKeys }),
        onFormerRoots: own.onFormerRoots,
        ...linksToManagers(policy, openLink),
        clock,
        random: systemRandom,
        signal: session.signal,
      })
      for await (const event of agent) {
        if (event.type === 'renewed' || event.type === 'trust-bundle') own.adopt(event.credentials)
        const announcement = announcementOf(event)
        if (announcement !== null) announce(announcement)
        if (event.type === 'disconnected' && event.code === 'MANAGER_UNTRUSTED') reportToken?.()
        evicted ||= event.type === 'evicted'
      }
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      signal.removeEventListener('abort', leave)
      own.end(evicted ? thrownOut() : new ClusterError('NODE_CLOSED', 'the node was closed; open it again'))
      endService()
      own.close()
      const left = await executor.wipe()
      await home.leave(evicted ? 'evicted' : 'stopped')
      announce({ event: 'wiped', ...left })
    }
    if (!evicted) refused.signal.throwIfAborted()
    return evicted ? 'evicted' : 'stopped'
  } catch (error) {
    if (settings.signal.aborted && error === settings.signal.reason) return 'stopped'
    throw describeSystemError(error, directory)
  } finally {
    over.abort()
  }
}
