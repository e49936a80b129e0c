import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import {
  clusterAuthority,
  countBehind,
  createRotationRoster,
  evictionsDue,
  type FoundedAuthority,
  IdentityError,
  type IssuingLoad,
  listNodes,
  observePresented,
  parseCertificate,
  parseCertificateChain,
  parseNodeId,
  type RootObservation,
  type RotationMember,
  type RotationMembers,
  type RotationPolicy,
  rootIdOf,
  rotationRootsOf,
  trustBundleOf,
} from '@leastwise/identity'
import { observePeer, systemVerifier } from '@leastwise/identity/node'
import { codeOf } from '../../../errors.ts'
import type { Engine } from '../../ports/engine.ts'
import type { OwnIdentity } from '../../ports/own-identity.ts'
import type { Needs } from '../../ports/parts.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { evictionOrders } from '../../state/eviction-commands.ts'
import { foundedCluster } from '../../state/founded-cluster.ts'
import type { PresenceBoard } from '../../state/presence-board.ts'
import { rootExposedBy } from './exposed-root.ts'
import { startRotation } from './start-rotation.ts'

/** What goes on with a rotation: whichever manager runs this goes on where the log says that it stands. */
export interface RotationDriverOptions
  extends Needs<'announce' | 'clusterId' | 'rootSigner' | 'keys' | 'nodeId' | 'now' | 'recheck' | 'store'> {
  readonly presence: Pick<PresenceBoard, 'get'>
  readonly load: () => IssuingLoad
  readonly identity: Pick<OwnIdentity, 'renew' | 'trust'>
  readonly engine: Pick<Engine, 'isPrivate' | 'kind'>
}

export interface RotationDriver {
  /** Told of every connection whose peer has been proven: what it presents is what counts. */
  readonly saw: (socket: TLSSocket) => void
  /** Until the signal aborts. */
  readonly run: (signal: AbortSignal) => Promise<void>
}

const STEP_MS = 500
/** So soon another root is tried for again when it could not be made. */
const RETRY_MS = 60_000
/** Each costs a signature or two to verify, some tenths of a millisecond. */
const SEEN_PER_TURN = 8
/** What is written of so many nodes fits into an entry of a log in etcd. */
const NODES_PER_ENTRY = 1000

/** The members, and who of them can be asked. */
export const rotationMembers = (
  state: ClusterState,
  self: string,
  presence: Pick<PresenceBoard, 'get'>,
): readonly RotationMember[] =>
  listNodes(state.membership).map(({ nodeId }) => ({ nodeId, reachable: isReachable(nodeId, self, presence) }))

const isReachable = (nodeId: string, self: string, presence: Pick<PresenceBoard, 'get'>): boolean =>
  nodeId === self || presence.get(nodeId) === 'ready'

export function createRotationDriver(options: RotationDriverOptions): RotationDriver {
  const {
    nodeId: self,
    clusterId,
    store,
    keys,
    presence,
    load,
    identity,
    engine,
    rootSigner,
    recheck,
    now,
    announce,
  } = options
  const open = new Set<TLSSocket>()
  const fresh = new Set<TLSSocket>()
  let aim = 0
  const roster = createRotationRoster({ isReachable: (nodeId) => isReachable(nodeId, self, presence) })
  const members = (state: ClusterState): RotationMembers => roster.of(state.membership)

  /** What was presented since the last look; after a change of the aim, what all open connections were opened with. */
  const presented = async (authority: FoundedAuthority): Promise<readonly RootObservation[]> => {
    const sockets = [...(authority.rotation?.aim === aim ? fresh : open)]
    fresh.clear()
    aim = authority.rotation?.aim ?? 0
    const trust = { roots: rotationRootsOf(authority), clusterId, now: now() }
    const seen: RootObservation[] = []
    for (const [at, socket] of sockets.entries()) {
      // After a change of the aim there are thousands, and nodes want answers meanwhile.
      if (at % SEEN_PER_TURN === SEEN_PER_TURN - 1) await nextTurn()
      try {
        const observed = observePeer(socket, trust)
        if (observed !== null) seen.push(observed)
      } catch {
        // it has gone meanwhile
      }
    }
    const own = parseCertificateChain(keys.identity().certificateChain ?? '')
    try {
      return [...seen, observePresented(own, { ...trust, verifier: systemVerifier })]
    } catch (error) {
      // The root in force has ended, or begins in the future: the next certificate is below the new one.
      if (!(error instanceof IdentityError)) throw error
      return seen
    }
  }

  const order = async (plan: (state: ClusterState) => readonly ClusterCommand[]): Promise<FoundedAuthority> =>
    foundedCluster(await store.commit(plan))

  /** What was noted outlives the rotation in which it was. */
  const stillExposed = (state: ClusterState): readonly ClusterCommand[] => {
    const { rotation } = foundedCluster(state)
    if (rotation?.policy.isExposed !== true) return []
    return [{ part: 'authority', command: { type: 'plan-rotation', policy: rotation.policy, now: now() } }]
  }

  let retryAt = 0
  /** Brings in another root, once those who may not read its key cannot. */
  const replaceExposed = async ({ isExposed, ...policy }: RotationPolicy, signal: AbortSignal): Promise<void> => {
    if (isExposed !== true || now() < retryAt || !engine.isPrivate(store.state().membership)) return
    retryAt = now() + RETRY_MS
    // Each manager tries, and the first one has done it for all.
    const isWanted = ({ rotation }: FoundedAuthority): boolean => rotation?.policy.isExposed === true
    await startRotation(null, policy, { store, rootSigner, now, signal, isWanted })
    retryAt = 0
    announce({ event: 'root-rotation', phase: foundedCluster(store.state()).rotation?.phase ?? 'idle' })
  }

  const askNext = async (): Promise<void> => {
    await order((state) => {
      const command = {
        type: 'next-batch',
        members: members(state),
        load: load(),
        now: now(),
      } as const
      const asked = clusterAuthority
        .decide(state.authority, command)
        .flatMap((event) => (event.type === 'batch-asked' ? event.nodes : []))
        .filter((nodeId) => nodeId !== self)
      return [
        { part: 'authority', command },
        ...asked.map(
          (nodeId): ClusterCommand => ({
            part: 'membership',
            command: { type: 'request-renewal', nodeId: parseNodeId(nodeId), now: now() },
          }),
        ),
      ]
    })
  }

  const bringOver = async (authority: FoundedAuthority): Promise<void> => {
    const goal = authority.rotation?.target?.rootId ?? rootIdOf(parseCertificate(authority.roots[0].certificate))
    const nodes = await presented(authority)
    for (let at = 0; at < nodes.length; at += NODES_PER_ENTRY) {
      const some = nodes.slice(at, at + NODES_PER_ENTRY)
      await order(() => [{ part: 'authority', command: { type: 'observe', nodes: some, now: now() } }])
    }
    if (nodes.findLast(({ nodeId }) => nodeId === self)?.rootId !== goal) await identity.renew()
    const due = evictionsDue(authority, members(store.state()), now())
    for (let at = 0; at < due.length; at += NODES_PER_ENTRY)
      await order((state) =>
        due
          .slice(at, at + NODES_PER_ENTRY)
          .flatMap((nodeId) => [
            ...rootExposedBy(state, nodeId, engine, now()),
            ...evictionOrders(state, nodeId, 'did not come over to the new root in time', now()),
          ]),
      )
    if (due.length > 0) recheck()
    await askNext()
    if (countBehind(foundedCluster(store.state()), members(store.state()), now()) > 0) return
    await order((state) => [
      { part: 'authority', command: { type: 'finish-rotation', members: members(state), now: now() } },
      ...stillExposed(state),
    ])
    announce({ event: 'root-rotation', phase: foundedCluster(store.state()).rotation?.phase ?? 'idle' })
  }

  const step = async (signal: AbortSignal): Promise<void> => {
    const noted = foundedCluster(store.state()).rotation
    if (noted !== null) await replaceExposed(noted.policy, signal)
    const authority = foundedCluster(store.state())
    const trustBundle = trustBundleOf(authority)
    if (keys.identity().trustBundle !== trustBundle) await identity.trust(trustBundle)
    const { rotation } = authority
    switch (rotation?.phase) {
      case 'cross-signed':
        await order(() => [{ part: 'authority', command: { type: 'begin-reissue', now: now() } }])
        announce({ event: 'root-rotation', phase: 'reissuing' })
        break
      case 'reissuing':
      case 'reverting':
        await bringOver(authority)
        break
      case 'finishing':
        if (now() < (rotation.tokensUntil ?? 0)) break
        await order((state) => [
          { part: 'authority', command: { type: 'close-rotation', now: now() } },
          ...stillExposed(state),
        ])
        announce({ event: 'root-rotation', phase: 'idle' })
        break
      case 'planned':
      case undefined:
        break
    }
  }

  return {
    saw: (socket) => {
      if (open.has(socket)) return
      open.add(socket)
      fresh.add(socket)
      socket.once('close', () => {
        open.delete(socket)
        // Nobody may look for days: while a rotation finishes, old join tokens are waited for and nothing else.
        fresh.delete(socket)
      })
      if (foundedCluster(store.state()).rotation === null) fresh.clear()
    },
    run: async (signal) => {
      while (!signal.aborted) {
        try {
          await step(signal)
        } catch (error) {
          // Somebody ordered something else in between, or a request was superseded: the next step sees it.
          announce({ event: 'root-rotation-delayed', code: codeOf(error) ?? 'INTERNAL' })
        }
        await sleep(STEP_MS, undefined, { signal, ref: false }).catch(() => undefined)
      }
    },
  }
}
