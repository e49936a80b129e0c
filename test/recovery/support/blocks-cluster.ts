// A server of the blocks on loopback, with the secret `card` for the zone `pay`, and one honest worker.

import { once } from 'node:events'
import type { RequestOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type BlockEvent, type OpenIdentity, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, onTestFinished } from 'vitest'
import { closedAtEnd } from '../../blocks/machine/support.ts'
import { ANONYMOUS, send } from '../../blocks/protocol/support.ts'
import { copyData } from '../../support/copy-data.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'

export type Tokens = Awaited<ReturnType<typeof openJoinTokens>>
interface ServerOptions {
  readonly directory: string
  readonly unlockKey: string | readonly [string, string]
  readonly onEvent?: (event: BlockEvent) => unknown
  readonly wrapTokens?: (tokens: Tokens) => Tokens
  readonly port?: number
}

const ignore = (): void => undefined

/** Copies the files of a directory that may be in use. */
export function copyOf(directory: string): string {
  const copy = tempDir()
  copyData(directory, copy)
  return copy
}

/** The current key of a machine, as a thief uses it: without regard to evictions and roots. */
export function keyOf(identity: OpenIdentity): RequestOptions {
  const { cert, key } = identity.tls()
  return { ...ANONYMOUS, cert, key }
}

export async function openServer({ port = 0, wrapTokens = (tokens) => tokens, ...shared }: ServerOptions) {
  const ca = await openCa({ ...shared, hosts: () => ['api.internal'] })
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const me = await openIdentity({ ...shared, ca })
  const https = me.serveHttps({ tokens: wrapTokens(tokens), secrets }, (request, response) => {
    secrets.read(me.peerOf(request), 'card').then(
      (value) => response.end(value),
      () => response.end('a member without access'),
    )
  })
  await once(https.listen(port, '127.0.0.1'), 'listening')
  const close = async (): Promise<void> => {
    https.close().closeAllConnections()
    for (const block of [me, secrets, tokens, ca]) await block.close()
  }
  onTestFinished(close)
  return { ca, tokens, secrets, me, close, port: (https.address() as AddressInfo).port }
}

export async function openBlocksCluster(more: Pick<ServerOptions, 'wrapTokens'> = {}) {
  const [directory, firstKey, events] = [tempDir(), generateUnlockKey(), [] as BlockEvent[]]
  let options: ServerOptions = { ...more, directory, unlockKey: firstKey, onEvent: (event) => events.push(event) }
  /** A restart replaces the members of this object. */
  const server = await openServer(options)
  const url = `https://127.0.0.1:${server.port}`

  const restart = async (unlockKey = options.unlockKey): Promise<void> => {
    await server.close()
    options = { ...options, unlockKey, port: server.port }
    Object.assign(server, await openServer(options))
  }
  const invite = async () => await server.tokens.create({ role: 'worker', zone: 'pay', uses: 9 })
  const start = async (token?: string, disk = tempDir()): Promise<OpenIdentity> =>
    closedAtEnd(await openIdentity({ directory: disk, url, token, onRenewalFailed: ignore }))
  /** Returns the value of `card`, or `refused`. */
  const read = async (key: RequestOptions): Promise<string> => {
    const [status, body] = await send(url, key).catch(() => [0, ''] as const)
    return status === 200 ? body : 'refused'
  }

  await server.secrets.put('card', 'old', { zones: ['pay', 'ci'] })
  const honest = await start((await invite()).token)

  return {
    ...{ server, url, directory, firstKey, events, honest, invite, start, read, restart },
    /** Follows "The unlock key of the blocks". */
    changeUnlockKey: async (): Promise<void> => {
      const next = generateUnlockKey()
      await restart([next, firstKey])
      await restart(next)
    },
    /** Follows steps 1 and 3 of "A worker of the blocks". */
    evictAndChangeSecrets: async (nodeId: string): Promise<void> => {
      await server.ca.evict(nodeId)
      const sent = events.flatMap((one) => (one.event === 'secrets-sent' && one.nodeId === nodeId ? one.secrets : []))
      for (const { name } of sent) await server.secrets.put(name, 'new')
    },
    /** Passes the lists to the machines until the rotation has ended, so that no test waits for their polls. */
    awaitRotation: async (...machines: readonly OpenIdentity[]): Promise<void> => {
      await until('the end of the rotation', async () => {
        const hasEnded = server.ca.nextRoot === null && server.me.trustBundle === server.ca.trustBundle
        for (const one of [honest, ...machines]) await one.updateEvictions(await server.ca.evictions()).catch(ignore)
        return hasEnded
      })
    },
    /** Checks, before and after a restart, that only the honest machines are members and have access. */
    expectRecovery: async ({ refused = [], members = [], value = 'new', also }: Recovery): Promise<void> => {
      const check = async (): Promise<void> => {
        for (const key of refused) expect(await read(key)).toBe('refused')
        await also?.()
        for (const one of [honest, ...members]) await one.renewNow()
        expect(await read(honest.clientOptions())).toBe(value)
        expect(idsOf(await server.ca.nodes())).toEqual(idsOf([server.me, honest, ...members]))
      }
      await check()
      await restart()
      await check()
    },
  }
}

const idsOf = (nodes: readonly { readonly nodeId: string }[]): string[] => nodes.map(({ nodeId }) => nodeId).sort()

interface Recovery {
  readonly refused?: readonly RequestOptions[]
  /** The honest machines that the test has added. */
  readonly members?: readonly OpenIdentity[]
  readonly value?: string
  readonly also?: () => Promise<void>
}
