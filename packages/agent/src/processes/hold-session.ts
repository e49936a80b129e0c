import type { Socket } from 'node:net'
import type { NodeAnnouncement } from '@leastwise/contract'
import { type EvictionView, encodeEvictionView } from '@leastwise/identity'
import { systemDigest } from '@leastwise/identity/node'
import type { JoinedNode, NodeSettings } from '../settings/node-settings.ts'
import { runNode } from '../startup/run-node.ts'
import { openChannel } from './channel.ts'
import {
  type FollowerMessage,
  type IdentityAnswer,
  type IdentityRequest,
  type NodeStateUpdate,
  type Protocol,
  type SecretAnswer,
  type SecretRequest,
  type SessionHolderMessage,
} from './messages.ts'
import type { NodeMirror } from './node-mirror.ts'
import { createIdentityServer, isIdentityRequest } from './shared-identities.ts'
import { createSecretServer } from './shared-secrets.ts'

/**
 * The events that every process of the node emits. All other events are about the manager session and the tasks, and
 * only the process that holds the session emits them.
 */
const EVENTS_FOR_ALL_PROCESSES: ReadonlySet<NodeAnnouncement['event']> = new Set(['evicted', 'renewed', 'trust-bundle'])

/** Answers the requests of one process for secrets and identities. */
function createRequestServer(node: JoinedNode, send: (answer: IdentityAnswer | SecretAnswer) => void) {
  const [secrets, identities] = [createSecretServer(node.secrets, send), createIdentityServer(node.identities, send)]
  return {
    take: (request: IdentityRequest | SecretRequest): void => {
      if (isIdentityRequest(request)) identities.take(request)
      else secrets.take(request)
    },
    close: (): void => {
      secrets.close()
      identities.close()
    },
  }
}

type RequestServer = ReturnType<typeof createRequestServer>

/** Sends the state of the node to the `NodeMirror` of this process, and to each of the node's other processes. */
function createNodeStatePublisher(mirror: NodeMirror, protocol: Protocol, rule: string | null) {
  /**
   * The latest update of each type. The identity comes before each update for which a `NodeMirror` needs it.
   */
  const latest = new Map<NodeStateUpdate['type'], NodeStateUpdate>()
  const receivers = new Set([mirror.take])
  const sockets = new Set<Socket>()
  let setNode = (_node: JoinedNode): void => undefined
  const joining = new Promise<JoinedNode>((resolve) => {
    setNode = resolve
  })
  const publish = (message: SessionHolderMessage): void => {
    for (const send of receivers) send(message)
  }
  const accept = (socket: Socket): void => {
    let server: Promise<RequestServer> | null = null
    const send = openChannel<{ sent: SessionHolderMessage; received: FollowerMessage }>(socket, (message) => {
      if (message.type !== 'hello')
        void server?.then(({ take }) => {
          take(message)
        })
      else if (message.protocol === protocol) {
        server ??= joining.then((node) => createRequestServer(node, send))
        for (const each of [{ ...message, rule, servesIdentities: true }, ...latest.values()]) send(each)
        receivers.add(send)
      } else socket.destroy()
    })
    sockets.add(socket.unref())
    socket.on('close', () => {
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
): Promise<'evicted' | 'stopped'> {
  const { accept, publish, update, setNode, close } = createNodeStatePublisher(
    mirror,
    protocol,
    settings.join?.rule ?? null,
  )
  const own: { server?: RequestServer; onEvictions?: (view: EvictionView) => void } = {}
  const joined = (node: JoinedNode): void => {
    const { credentials, evictions } = node
    own.onEvictions = (view) => {
      update({ type: 'evictions', view: encodeEvictionView(view, evictions.clusterId, systemDigest) })
    }
    own.server = createRequestServer(node, (answer) => {
      mirror.take(
        answer.type !== 'secret' || answer.value === undefined
          ? answer
          : { ...answer, value: Uint8Array.from(answer.value) },
      )
    })
    setNode(node)
    mirror.connect(own.server.take, true)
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
        else settings.announce(event)
      },
      onNetworkKeys: (keys) => {
        update({ type: 'network-keys', keys })
      },
      observer: {
        onConnection: accept,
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
