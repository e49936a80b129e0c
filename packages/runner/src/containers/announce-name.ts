import type { Clock } from '@leastwise/base'
import { type EngineApi, engineRefusedError, getNestedField, isSuccessStatus } from './engine-api.ts'

const RETRY_PAUSE_MS = 1000

interface AnnounceNameOptions {
  readonly api: EngineApi
  /** The name of the container. */
  readonly name: string
  readonly network: string
  readonly hostName: string
  readonly onFailure: (error: unknown) => void
  readonly clock: Clock
  /** Aborts when the container has ended. */
  readonly signal: AbortSignal
}

/** Whether the worker may connect containers to a network. A proxy in front of the engine's socket may forbid it. */
export const canReconnect = async (api: EngineApi, network: string, signal: AbortSignal): Promise<boolean> =>
  isSuccessStatus((await api.call({ method: 'GET', path: `/networks/${encodeURIComponent(network)}`, signal })).status)

async function reconnect({ api, name, network, hostName, signal }: AnnounceNameOptions): Promise<void> {
  const send = async (action: string, more: object = {}) =>
    await api.call({
      method: 'POST',
      path: `/networks/${encodeURIComponent(network)}/${action}`,
      body: { Container: name, ...more },
      signal,
    })
  const { body } = await api.call({ method: 'GET', path: `/containers/${name}/json`, signal })
  const address = getNestedField(body, 'NetworkSettings', 'Networks', network, 'IPAddress')
  await send('disconnect')
  // With the same address, open connections survive. The engine takes a wish only on a network with a given subnet.
  // Otherwise it gives the lowest free address, which is usually the same.
  const named = { Aliases: [hostName] }
  const wished = await send('connect', { EndpointConfig: { ...named, IPAMConfig: { IPv4Address: address } } })
  const answer = isSuccessStatus(wished.status) ? wished : await send('connect', { EndpointConfig: named })
  if (!isSuccessStatus(answer.status)) throw engineRefusedError('give the container the name of its service', answer)
}

/**
 * Gives a running container the name of its service, and tries until that succeeds. The engine takes a name only when
 * it connects a container, so the container leaves its network for a moment. Rejects when the container has ended.
 */
export async function announceName(options: AnnounceNameOptions): Promise<void> {
  const { clock, signal, onFailure } = options
  for (let isFirst = true; ; isFirst = false) {
    try {
      await reconnect(options)
      return
    } catch (error) {
      signal.throwIfAborted()
      if (isFirst) onFailure(error)
    }
    await clock.sleep(RETRY_PAUSE_MS, { signal })
  }
}
