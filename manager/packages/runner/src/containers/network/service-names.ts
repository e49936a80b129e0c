import { createNotifier, createSerialQueue } from '@leastwise/base'
import type { EngineApi } from '../engine/engine-api.ts'
import { type AnnounceNameOptions, announceName, canReconnect } from './announce-name.ts'

/** A running copy of a service, with what is needed to reconnect its container. */
interface NamedCopy extends Omit<AnnounceNameOptions, 'alone' | 'api' | 'network'> {
  readonly isNameDelayed: boolean
}

/** Decides when the copies on one worker get the name of their service. */
export interface ServiceNames {
  /**
   * Whether a new copy with a health check starts without the name. It does so only while a healthy copy has the name.
   * Otherwise a task may have to reach the new copy, to set it up.
   */
  readonly isDelayed: (hostName: string, signal: AbortSignal) => Promise<boolean>
  /**
   * Gives a copy the name if it lacks it: when it is healthy, or when no healthy copy is left.
   *
   * @returns a function to call when the copy has passed its check. It resolves when the copy has the name.
   */
  readonly follow: (copy: NamedCopy) => () => Promise<void>
  /** Starts a container while no other one has left the network. The new one could take that address. */
  readonly whileConnected: <Result>(start: () => Promise<Result>) => Promise<Result>
}

export function createServiceNames(api: EngineApi, network: string): ServiceNames {
  const healthy = new Set<NamedCopy>()
  const changed = createNotifier()
  const isServed = (name: string): boolean => [...healthy].some(({ hostName }) => hostName === name)
  const inTurn = createSerialQueue()
  const starts = new Set<Promise<unknown>>()
  const alone: AnnounceNameOptions['alone'] = async (work) => {
    await inTurn(async () => {
      await Promise.allSettled(starts)
      await work()
    })
  }
  return {
    isDelayed: async (hostName, signal) => isServed(hostName) && (await canReconnect(api, network, signal)),
    follow: (copy) => {
      const { hostName, signal } = copy
      let named = copy.isNameDelayed ? null : Promise.resolve()
      const giveName = async (): Promise<void> => {
        await (named ??= announceName({ ...copy, api, network, alone }))
      }
      const giveNameToLastCopy = async (): Promise<void> => {
        while (named === null && isServed(hostName) && !signal.aborted) await changed.wait(signal)
        await giveName()
      }
      giveNameToLastCopy().catch(() => undefined)
      signal.addEventListener('abort', () => {
        healthy.delete(copy)
        changed.notify()
      })
      return async () => {
        await giveName()
        if (!signal.aborted) healthy.add(copy)
      }
    },
    whileConnected: async (start) => {
      // The turn ends when the start has begun, so that containers start side by side.
      const [started] = await inTurn(async () => {
        const begun = start()
        starts.add(begun)
        return await Promise.resolve([begun] as const)
      })
      return await started.finally(() => starts.delete(started))
    },
  }
}
