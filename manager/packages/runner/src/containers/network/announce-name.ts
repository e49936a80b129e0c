import type { Clock } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { type EngineApi, engineRefusedError, isSuccessStatus } from '../engine/engine-api.ts'
import { createAddressHolder, type HoldAddressesOptions, readAddress } from './hold-addresses.ts'

const RETRY_PAUSE_MS = 1000
/** A container that ends during a reconnection frees a lower address. The next reconnection corrects that. */
const MAX_RECONNECTIONS = 3

export interface AnnounceNameOptions extends HoldAddressesOptions {
  /** The name of the container. */
  readonly name: string
  readonly hostName: string
  /** Runs the work while the worker connects no other container. */
  readonly alone: (work: () => Promise<void>) => Promise<void>
  readonly onFailure: (error: unknown) => void
  readonly clock: Clock
  /** Aborts when the container has ended. */
  readonly signal: AbortSignal
}

/** Whether the worker may connect containers to a network. A proxy in front of the engine's socket may forbid it. */
export const canReconnect = async (api: EngineApi, network: string, signal: AbortSignal): Promise<boolean> =>
  isSuccessStatus((await api.call({ method: 'GET', path: `/networks/${encodeURIComponent(network)}`, signal })).status)

/** Connects a container again under the name. With the same address, its open connections survive. */
async function reconnect(options: AnnounceNameOptions, address: string): Promise<void> {
  const { api, name, network, hostName, signal } = options
  const send = async (action: string, more: object = {}) =>
    await api.call({
      method: 'POST',
      path: `/networks/${encodeURIComponent(network)}/${action}`,
      body: { Container: name, ...more },
      signal,
    })
  await using holder = createAddressHolder(options)
  for (let count = 0; count < MAX_RECONNECTIONS; count += 1) {
    await holder.holdBelow(address)
    await send('disconnect')
    const named = { Aliases: [hostName] }
    const wished = await send('connect', { EndpointConfig: { ...named, IPAMConfig: { IPv4Address: address } } })
    const answer = isSuccessStatus(wished.status) ? wished : await send('connect', { EndpointConfig: named })
    if (!isSuccessStatus(answer.status)) throw engineRefusedError('give the container the name of its service', answer)
    if ((await readAddress(options, name)) === address) return
  }
  options.onFailure(
    new ClusterError(
      'CONTAINER_REFUSED',
      `a copy of ${hostName} has got another address with its name, so its open connections hang; create the network ${network} with --subnet`,
    ),
  )
}

/**
 * Gives a running container the name of its service, and tries until that succeeds. The engine takes a name only when
 * it connects a container, so the container leaves its network for a moment. Rejects when the container has ended.
 */
export async function announceName(options: AnnounceNameOptions): Promise<void> {
  const { clock, signal, onFailure } = options
  let address: string | undefined
  for (let isFirst = true; ; isFirst = false) {
    try {
      await options.alone(async () => {
        await reconnect(options, (address ??= await readAddress(options, options.name)))
      })
      return
    } catch (error) {
      signal.throwIfAborted()
      if (isFirst) onFailure(error)
    }
    await clock.sleep(RETRY_PAUSE_MS, { signal })
  }
}
