import { evictedError, type GrantAccess, type JoinedNode, type NodeSettings, runNode } from '@leastwise/agent'
import { ClusterError, type NodeAnnouncement } from '@leastwise/contract'
import { SwarmError } from '@leastwise/swarm'

/** The settings of the agent. It has no functions and no port for programs, so a manager can start nothing on it. */
export type RunAgentSettings = Omit<NodeSettings, 'handlers' | 'joined' | 'onGrants' | 'openPrograms' | 'signal'>

/** The agent of `leastwise run`. The disposal closes it. */
export interface RunAgent extends AsyncDisposable {
  /** Resolves at the first session with a manager. It stays pending after a failure. */
  readonly connected: Promise<{ readonly grants: GrantAccess; readonly identities: JoinedNode['identities'] }>
}

/** A manager counts as absent after this many failed attempts. Other known managers are tried in between. */
const ATTEMPTS_PER_MANAGER = 3

/** @param fail - Called if no manager answers at the start, and when the node is removed or stops. */
export function startRunAgent(settings: RunAgentSettings, fail: (error: unknown) => void): RunAgent {
  const stop = new AbortController()
  const patientUntil = performance.now() + (settings.waitForManagerMs ?? 0)
  const failures = new Map<string, number>()
  const parts: { grants?: GrantAccess; identities?: JoinedNode['identities'] } = {}
  let resolveConnected: ((node: Awaited<RunAgent['connected']>) => void) | null = null
  let isLost = false
  const connected: RunAgent['connected'] = new Promise((resolve) => {
    resolveConnected = resolve
  })
  const announce = (event: NodeAnnouncement): void => {
    // A script may start many programs in a row. The manager then delays a session, which is no failure.
    if (resolveConnected !== null && event.event === 'disconnected' && event.code === 'REGISTRATION_LIMIT') return
    settings.announce(event)
    const { grants, identities } = parts
    if (resolveConnected === null) {
      if (event.event === 'identity-lost' || event.event === 'joined') isLost = event.event === 'identity-lost'
    } else if (event.event === 'session' && grants !== undefined && identities !== undefined) {
      resolveConnected({ grants, identities })
      resolveConnected = null
    } else if (event.event === 'disconnected') {
      const count = (failures.get(event.address) ?? 0) + 1
      failures.set(event.address, count)
      const message = `no manager serves this node (${event.code}); see that one runs, or give --wait-for-manager`
      if (count >= ATTEMPTS_PER_MANAGER && performance.now() >= patientUntil)
        fail(new SwarmError('MANAGER_UNREACHABLE', message))
    }
  }
  const ended = runNode({
    ...settings,
    announce,
    joined: ({ identities }) => void (parts.identities = identities),
    onGrants: (grants) => void (parts.grants = grants),
    leaves: () => stop.signal.aborted && settings.leaves?.() === true,
    signal: stop.signal,
  }).then(() => {
    if (stop.signal.aborted) return
    const lost = new ClusterError('IDENTITY_LOST', 'the cluster no longer knows this node; start it again')
    fail(isLost ? lost : evictedError(settings))
  }, fail)
  return {
    connected,
    [Symbol.asyncDispose]: async () => {
      stop.abort(new ClusterError('NODE_CLOSED', 'the program has ended; start it again'))
      await ended
    },
  }
}
