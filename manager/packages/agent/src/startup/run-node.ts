import { joinSignals } from '@leastwise/base'
import { translateFileSystemError } from '@leastwise/contract'
import { openNodeDirectory } from '../directory/node-directory.ts'
import { joinNode } from '../joining/join-node.ts'
import type { NodeSettings } from '../settings/node-settings.ts'
import type { SessionsEnd } from './run-sessions.ts'
import { openRunningNode, type RunningNode } from './running-node.ts'
import { serveNode } from './serve-node.ts'

/** Opens the node's storage, and joins if the node has no identity that it may use. A failure closes the storage. */
async function startNode(settings: NodeSettings, life: AbortSignal): Promise<RunningNode> {
  const { readerKey, openStorage = openNodeDirectory } = settings
  const reader =
    readerKey === undefined
      ? null
      : await (await import('../sealed/node-reader.ts')).openNodeReader(readerKey, settings)
  const storage = await openStorage(settings)
  try {
    return await openRunningNode(settings, await joinNode(settings, storage, reader, life), life)
  } catch (error) {
    await storage.close('stopped')
    throw error
  }
}

/**
 * Whether a node that is stopped leaves the cluster, because it has joined by a rule. With `jwtFile` the node stays a
 * member, because after a restart the file may still hold the used JWT. With `multiProcess` the node stays a member,
 * because other processes may still use the node.
 */
const leavesByRule = ({ join, multiProcess, signal }: NodeSettings, { member }: RunningNode): boolean =>
  signal.aborted &&
  member.credentials.temporary === true &&
  join !== undefined &&
  join.jwtFile === undefined &&
  multiProcess !== true

/**
 * Runs a node until the signal fires or the node is evicted: opens its storage, joins, serves sessions, and closes.
 *
 * @returns how the node ended.
 */
export async function runNode(settings: NodeSettings): Promise<'evicted' | 'stopped'> {
  const over = new AbortController()
  const refused = new AbortController()
  using stopped = joinSignals(settings.signal, refused.signal)
  const { signal } = stopped
  try {
    const life = joinSignals(signal, over.signal).signal
    const node = await startNode(settings, life)
    const leaves = (): boolean => settings.leaves?.() === true || leavesByRule(settings, node)
    let sessions: SessionsEnd | undefined
    let evicted = false
    try {
      sessions = await serveNode(settings, node, { signal, life, refused, leaves })
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      evicted = sessions !== undefined && (sessions.isLost || (await sessions.hasLeft().catch(() => false)))
      await node.close(evicted ? 'evicted' : 'stopped')
    }
    if (leavesByRule(settings, node) && settings.leaves?.() !== true) return 'stopped'
    if (evicted) return 'evicted'
    refused.signal.throwIfAborted()
    await sessions?.hasLeft()
    return 'stopped'
  } catch (error) {
    if (settings.signal.aborted && error === settings.signal.reason) return 'stopped'
    throw translateFileSystemError(error, settings.directory)
  } finally {
    over.abort()
  }
}
