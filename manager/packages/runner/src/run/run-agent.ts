import { evictedError, type JoinedNode, type NodeSettings } from '@leastwise/agent'
import { isLostAt, type OpenGrantedFiles, runNodeWithSharedFiles } from '@leastwise/agent/shared-files'
import { joinSignals } from '@leastwise/base'
import { ClusterError, type NodeAnnouncement } from '@leastwise/contract'
import { SwarmError } from '@leastwise/swarm'
import { areManagersSilent } from './silent-managers.ts'

/** The settings of the agent. It has no functions and no port for programs, so a manager can start nothing on it. */
export type RunAgentSettings = Omit<NodeSettings, 'handlers' | 'joined' | 'onGrants' | 'openPrograms' | 'signal'>

/** The agent of `leastwise run`. The disposal closes it. */
export interface RunAgent extends AsyncDisposable {
  /** Resolves at the first session with a manager. It stays pending after a failure. */
  readonly connected: Promise<{ readonly openFiles: OpenGrantedFiles; readonly identities: JoinedNode['identities'] }>
}

/** A manager counts as absent after this many failed attempts. Other known managers are tried in between. */
const ATTEMPTS_PER_MANAGER = 3
/** A script may start many programs in a row. The manager then delays a session or a join, which is no failure. */
const DELAY_CODES: readonly string[] = ['JOIN_DELAYED', 'REGISTRATION_LIMIT']

const noManagerError = (cause: string): SwarmError =>
  new SwarmError(
    'MANAGER_UNREACHABLE',
    `no manager serves this node (${cause}); see that one runs, or give --wait-for-manager`,
  )

const notApprovedError = (): SwarmError =>
  new SwarmError(
    'MANAGER_UNREACHABLE',
    'this node waits for an approval; on a manager, run leastwise node waiting, and then node approve',
  )

const notKnownError = (): ClusterError =>
  new ClusterError(
    'IDENTITY_LOST',
    'the manager does not know the identity of this node, as after a restore; on a manager, run leastwise node waiting, and then node approve, or start again with a new join token',
  )

/** What the start of a node has shown. */
interface Observations {
  node?: JoinedNode
  isConnected?: true
  isLost?: boolean
  waits?: true
  /** The address of the last manager that has answered with a refusal. */
  refusedBy?: string
}

/** A refusal has several causes. So the manager is asked whether it knows the node. */
async function explainFailedStart(
  { node, refusedBy, waits }: Observations,
  code: string,
  settings: Parameters<typeof isLostAt>[2],
): Promise<Error> {
  if (node !== undefined && refusedBy !== undefined && (await isLostAt(refusedBy, node.credentials, settings)))
    return notKnownError()
  return waits === true ? notApprovedError() : noManagerError(code)
}

/** Returns a function that takes each failed attempt at an address, and tells whether the start has to fail. */
function createPatience(waitMs = 0): (address: string) => boolean {
  const patientUntil = performance.now() + waitMs
  const failures = new Map<string, number>()
  return (address) => {
    const count = (failures.get(address) ?? 0) + 1
    failures.set(address, count)
    return count >= ATTEMPTS_PER_MANAGER && performance.now() >= patientUntil
  }
}

/** @param fail - Called if no manager answers at the start, and when the node is removed or stops. */
export function startRunAgent(settings: RunAgentSettings, fail: (error: unknown) => void): RunAgent {
  const [stop, kill] = [new AbortController(), new AbortController()]
  const starting = joinSignals(stop.signal)
  const isOver = createPatience(settings.waitForManagerMs)
  const seen: Observations = {}
  let resolveConnected = (_node: Awaited<RunAgent['connected']>): void => undefined
  const connected: RunAgent['connected'] = new Promise((resolve) => {
    resolveConnected = resolve
  })
  const announce = (event: NodeAnnouncement): void => {
    const { node, isConnected = false } = seen
    if (!isConnected && event.event === 'disconnected' && DELAY_CODES.includes(event.code)) return
    settings.announce(event)
    if (event.event === 'identity-lost' || event.event === 'joined') seen.isLost = event.event === 'identity-lost'
    if (event.event === 'recovery-waits') seen.waits = true
    if (isConnected || node === undefined) return
    if (event.event === 'session') {
      seen.isConnected = true
      starting.abort(null)
      resolveConnected({ openFiles, identities: node.identities })
    } else if (event.event === 'disconnected' || event.event === 'join-failed') {
      if (event.event === 'disconnected' && event.code !== 'MANAGER_UNREACHABLE') seen.refusedBy = event.address
      if (DELAY_CODES.includes(event.code) || !isOver(event.address)) return
      void explainFailedStart(seen, event.code, { ...settings, signal: starting.signal }).then((error) => {
        if (!starting.signal.aborted) fail(error)
      })
    }
  }
  const leaves = (): boolean => settings.leaves?.() === true
  const { openFiles, ended } = runNodeWithSharedFiles(
    {
      ...settings,
      announce,
      joined: (node) => void (seen.node = node),
      leaves: () => stop.signal.aborted && leaves(),
      signal: stop.signal,
      kill: kill.signal,
    },
    { isAlone: leaves() },
  )
  const closed = ended.then(() => {
    if (stop.signal.aborted) return
    const lost = new ClusterError('IDENTITY_LOST', 'the cluster no longer knows this node; start it again')
    fail(seen.isLost === true ? lost : evictedError(settings))
  }, fail)
  void areManagersSilent(settings, starting.signal).then((isSo) => isSo && fail(noManagerError('none has answered')))
  return {
    connected,
    [Symbol.asyncDispose]: async () => {
      stop.abort(new ClusterError('NODE_CLOSED', 'the program has ended; start it again'))
      // Without a session, a wait for a renewal would only delay the failure.
      if (seen.isConnected !== true) kill.abort()
      await closed
    },
  }
}
