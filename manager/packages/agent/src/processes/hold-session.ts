import type { Socket } from 'node:net'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { ClusterError, type NodeAnnouncement } from '@leastwise/contract'
import type { EvictionView } from '@leastwise/membership/eviction/eviction-view.ts'
import { encodeEvictionView } from '@leastwise/membership/eviction/view-codec.ts'
import type { NodeValues } from '../secrets/granted/node-values.ts'
import type { JoinedNode, NodeSettings } from '../settings/node-settings.ts'
import { runNode } from '../startup/run-node.ts'
import { openChannel } from './channel.ts'
import {
  type FileAnswer,
  type FileSharing,
  type FollowerMessage,
  type FollowerRequest,
  type IdentityAnswer,
  isAboutFiles,
  type NodeStateUpdate,
  type Protocol,
  type SecretAnswer,
  type SessionHolderMessage,
} from './messages.ts'
import type { NodeMirror } from './node-mirror.ts'
import { createIdentityServer, isIdentityRequest } from './shared-identities.ts'
import { createSecretServer, serializeError } from './shared-secrets.ts'

/**
 * The events that every process of the node emits. All other events are about the manager session and the tasks, and
 * only the process that holds the session emits them.
 */
const EVENTS_FOR_ALL_PROCESSES: ReadonlySet<NodeAnnouncement['event']> = new Set(['evicted', 'renewed', 'trust-bundle'])

/** The processes of `leastwise run` also get these events, because a program starts only while there is a session. */
const SESSION_EVENTS: ReadonlySet<NodeAnnouncement['event']> = new Set([
  'disconnected',
  'identity-lost',
  'join-failed',
  'joined',
  'session',
])

type RequestAnswer = FileAnswer | IdentityAnswer | SecretAnswer | Extract<SessionHolderMessage, { type: 'event' }>

type HeldNode = JoinedNode & { readonly values: Omit<NodeValues, 'announce'> }

/** Answers the requests of one process for secrets and identities. */
function createRequestServer(node: HeldNode, send: (answer: RequestAnswer) => void, sharing?: FileSharing) {
  const values: NodeValues = { ...node.values, announce: (event) => send({ type: 'event', event }) }
  const secrets = createSecretServer(node.secrets, values, send)
  const identities = createIdentityServer(node.identities, send)
  const files = sharing?.serve(send, values)
  return {
    take: (request: FollowerRequest): void => {
      if (isAboutFiles(request)) files?.take(request)
      else if (isIdentityRequest(request)) identities.take(request)
      else secrets.take(request)
    },
    close: (): void => {
      secrets.close()
      identities.close()
      files?.close()
    },
  }
}

type RequestServer = ReturnType<typeof createRequestServer>

/** Sends the state of the node to the `NodeMirror` of this process, and to each of the node's other processes. */
function createNodeStatePublisher(mirror: NodeMirror, protocol: Protocol, rule: string | null, sharing?: FileSharing) {
  /**
   * The latest update of each type. The identity comes before each update for which a `NodeMirror` needs it.
   */
  const latest = new Map<NodeStateUpdate['type'], NodeStateUpdate>()
  const receivers = new Set([mirror.take])
  const sockets = new Set<Socket>()
  let currentSession: SessionHolderMessage | null = null
  let setNode = (_node: HeldNode): void => undefined
  const joining = new Promise<HeldNode>((resolve) => {
    setNode = resolve
  })
  const publish = (message: SessionHolderMessage): void => {
    for (const send of receivers) send(message)
  }
  const accept = (socket: Socket): void => {
    let server: Promise<RequestServer> | null = null
    const closed = new AbortController()
    const send = openChannel<{ sent: SessionHolderMessage; received: FollowerMessage }>(socket, (message) => {
      if (message.type !== 'hello')
        void server?.then(({ take }) => {
          take(message)
        })
      else if (message.protocol === protocol) {
        send({ type: 'hello', protocol, rule })
        const { readerKey, isNew, trustSource } = message
        if (readerKey === undefined || !isNew) admit()
        if (readerKey !== undefined) void addReader(readerKey, isNew, trustSource)
      } else socket.destroy()
    })
    const admit = (): void => {
      if (socket.destroyed) return
      server ??= joining.then((node) => createRequestServer(node, send, sharing))
      for (const each of latest.values()) send(each)
      if (currentSession !== null) send(currentSession)
      receivers.add(send)
    }
    const addReader = async (readerKey: Uint8Array, isNew: boolean, trustSource?: string): Promise<void> => {
      try {
        await (await joining).values.sealed?.addReaderKey(readerKey, { isNew, trustSource, signal: closed.signal })
        if (isNew) admit()
      } catch (error) {
        if (isNew) send({ type: 'reader-key-refused', ...serializeError(error) })
      } finally {
        readerKey.fill(0)
      }
    }
    sockets.add(socket.unref())
    socket.on('close', () => {
      closed.abort()
      sockets.delete(socket)
      receivers.delete(send)
      void server?.then(({ close }) => {
        close()
      })
    })
  }
  return {
    accept,
    publish,
    publishSessionEvent: (event: NodeAnnouncement): void => {
      currentSession = event.event === 'session' ? { type: 'event', event } : null
      publish({ type: 'event', event })
    },
    setNode,
    update: (update: NodeStateUpdate): void => {
      latest.set(update.type, update)
      publish(update)
    },
    close: (): void => {
      // `destroySoon` still sends the last messages to each process that is reading its socket. A process that is not
      // reading connects later to the next process that holds the session.
      for (const socket of sockets) socket.destroySoon()
    },
  }
}

/**
 * Runs the node in this process, and serves the other processes, until the node ends.
 *
 * @throws ClusterError `ALREADY_RUNNING` if another process has locked the node's directory first.
 */
export async function runAsSessionHolder(
  settings: NodeSettings,
  mirror: NodeMirror,
  protocol: Protocol,
  sharing?: FileSharing,
): Promise<'evicted' | 'stopped'> {
  const { accept, publish, publishSessionEvent, update, setNode, close } = createNodeStatePublisher(
    mirror,
    protocol,
    settings.join?.rule ?? null,
    sharing,
  )
  const own: { server?: RequestServer; values?: HeldNode['values']; onEvictions?: (view: EvictionView) => void } = {}
  const joined = (member: JoinedNode): void => {
    const { values } = own
    if (values === undefined) throw new ClusterError('INTERNAL', 'the node has joined without a store for its values')
    const node = { ...member, values }
    const { credentials, evictions } = node
    own.onEvictions = (view) => {
      update({ type: 'evictions', view: encodeEvictionView(view, evictions.clusterId, systemDigest) })
    }
    const takeCopy = (answer: RequestAnswer): void => {
      const hasBytes = (answer.type === 'secret' || answer.type === 'files-value') && answer.value !== undefined
      mirror.take(hasBytes ? { ...answer, value: Uint8Array.from(answer.value ?? []) } : answer)
    }
    own.server = createRequestServer(node, takeCopy, sharing)
    setNode(node)
    mirror.connect(own.server.take)
    settings.announce({ event: 'process-role', role: 'holder' })
    update({ type: 'identity', credentials })
    own.onEvictions(evictions.view)
  }
  try {
    return await runNode({
      ...settings,
      waitForDirectoryMs: 0,
      knownNodeId: mirror.nodeId(),
      joined,
      announce: (event) => {
        if (EVENTS_FOR_ALL_PROCESSES.has(event.event)) publish({ type: 'event', event })
        else if (sharing !== undefined && SESSION_EVENTS.has(event.event)) publishSessionEvent(event)
        else settings.announce(event)
      },
      onNetworkKeys: (keys) => {
        update({ type: 'network-keys', keys })
      },
      observer: {
        onConnection: accept,
        onValues: (values) => {
          own.values = values
        },
        onEvictions: (view) => own.onEvictions?.(view),
        onCredentials: (credentials) => {
          // The mirror of this process has not got the update yet, so it still has the earlier id.
          update({ type: 'identity', credentials, formerId: mirror.nodeId() ?? '' })
        },
        onSignedManagers: (managers) => {
          update({ type: 'signed-managers', managers })
        },
        onFormerRoots: (drain) => {
          update({ type: 'former-roots', drain })
        },
        onDuplicatedNodes: (nodeIds) => {
          update({ type: 'duplicated-nodes', nodeIds })
        },
        onTimeTicket: (ticket) => {
          update({ type: 'time-ticket', ticket })
        },
        onClockSkew: (skew) => {
          update({ type: 'clock', skew })
        },
      },
    })
  } finally {
    mirror.connect(null)
    own.server?.close()
    close()
  }
}
