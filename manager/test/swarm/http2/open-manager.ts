import { once } from 'node:events'
import type { ConnectionOptions } from 'node:tls'
import { clientContextOptions } from 'leastwise/identity/node/parts'
import { frame } from '../../../../test/support/broken-frames.ts'
import { LogBroker } from '../../../packages/swarm/src/gen/docker/swarmkit/v1/log_broker_pb.ts'
import { Metadata } from '../../../packages/swarm/src/gen/leastwise/v1/metadata_pb.ts'
import { type RunningManager, startManager } from '../../support/swarm-server.ts'
import { callOf, greetedPeer, numbers, WINDOW_UPDATE } from './raw-peer.ts'

/** Who calls. All are answered alike where they may call; a host may also serve on `node:http2`. */
export const CALLERS = ['a member', 'a stranger', 'a member at node:http2'] as const
export type Caller = (typeof CALLERS)[number] | 'a stranger at node:http2'

/** Asks once, is answered once. */
export const BUNDLE = '/docker.swarmkit.v1.CA/GetRootCACertificate'
/** Asks once, is answered with what {@link OpenManager.parts} gives. */
export const FETCH = '/leastwise.v1.Metadata/Fetch'
/** Asks as long as it likes, is answered once; the message `wait` is worked on until the call is over. */
export const PUBLISH = '/docker.swarmkit.v1.LogBroker/PublishLogs'

/** A manager that accepts calls of each kind from any caller. */
export interface OpenManager extends RunningManager {
  /** With what the caller connects. */
  readonly options: ConnectionOptions
  /** Connects a second caller of the same kind. The result makes a call, and returns how its answer ends. */
  readonly witness: () => Promise<() => Promise<string | null>>
  /** What a fetch of that name is answered with; the name itself unless set. */
  parts: (name: string, signal: AbortSignal) => Iterable<Uint8Array> | AsyncIterable<Uint8Array>
  /** How many bytes each publication that has ended had, as far as they came. */
  readonly published: number[]
}

export async function openManager(caller: Caller): Promise<OpenManager> {
  const published: number[] = []
  const running = await startManager({
    isHttp2: caller.endsWith('at node:http2'),
    openRoutes: (router) => {
      router.service(Metadata, {
        fetch: async function* ({ name }, { signal }) {
          for await (const part of open.parts(name, signal)) yield { part }
        },
      })
      router.service(LogBroker, {
        publishLogs: async (messages, { signal }) => {
          let bytes = 0
          try {
            for await (const { subscriptionId } of messages) {
              if (subscriptionId === 'wait') await once(signal, 'abort')
              bytes += subscriptionId.length
            }
          } finally {
            published.push(bytes)
          }
          return {}
        },
      })
    },
  })
  const optionsOfOne = async (): Promise<ConnectionOptions> => {
    if (caller.startsWith('a stranger')) return { ALPNProtocols: ['h2'] }
    const { privateKey, certificateChain, trustBundle } = await running.member()
    return clientContextOptions({ privateKey, certificateChain, trustBundle: Buffer.from(trustBundle).toString() })
  }
  const open: OpenManager = {
    ...running,
    parts: (name) => [Buffer.from(name)],
    published,
    options: await optionsOfOne(),
    witness: async () => {
      const peer = await greetedPeer(running.port, await optionsOfOne())
      peer.send(frame(WINDOW_UPDATE, 0, 0, numbers(10_000_000)))
      let id = -1
      return async () => {
        id += 2
        const reply = peer.replyOn(id)
        peer.send(callOf(id, BUNDLE))
        await peer.until(() => reply.end !== null)
        return reply.end
      }
    },
  }
  return open
}
