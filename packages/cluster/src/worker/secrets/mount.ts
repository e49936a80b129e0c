import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { ExchangeableMount } from '@leastwise/secrets'
import { chooseTmpfs, probeIsolation, type TmpfsMount } from '@leastwise/secrets/node'
import type { AnnounceNode } from '../../contract/events.ts'
import type { DeliveryPlace } from './delivery-place.ts'
import { canProveMemory, openTaskDirectories, WITHOUT_ISOLATION } from './disk-mount.ts'
import { clearLeftovers } from './leftovers.ts'

/** Options of {@link openDeliveryPlace}. */
export interface DeliveryPlaceOptions {
  readonly nodeId: string
  /** The operator's mount; null for one of the node's own. */
  readonly chosen: ReturnType<typeof openMount> | null
  readonly dataDirectory: string
  /** Where the system has no memory for secrets, they go to the data directory. */
  readonly writeToDisk: boolean
  readonly announce: AnnounceNode
  readonly signal: AbortSignal
}

/** A proven tmpfs for a node's deliveries: the operator's `directory`, or one of its own that `name` tells apart. */
export function openMount(name: string, directory?: string): ExchangeableMount & TmpfsMount {
  const where = { name, ...(directory === undefined ? {} : { directory }) }
  // Tasks that root starts have users of their own, and these must be able to pass through to their directories.
  return chooseTmpfs({ ...where, reach: process.geteuid?.() === 0 ? 'tasks' : 'owner' })
}

async function openInMemory({ nodeId, chosen, announce, signal }: DeliveryPlaceOptions): Promise<DeliveryPlace> {
  let mount = chosen ?? openMount(nodeId)
  const takeDown = await clearLeftovers(mount.root, announce)
  try {
    // A worker that started at the same moment may have taken it for a dead one's, before this one said that it is in use.
    if (chosen === null && !existsSync(mount.root)) mount = openMount(nodeId)
    // What cannot even be tried is taken away again.
    const capabilities = await probeIsolation(mount, { signal }).catch(async (error: unknown) => {
      await mount.remove()
      throw error
    })
    const { root, kind, swappable } = mount
    announce({ event: 'delivery', root, kind, swappable, isolation: capabilities.levels[0] ?? 'directory' })
    const remove = async (): Promise<void> => {
      await mount.remove()
      takeDown()
    }
    return { mount: { ...mount, remove }, capabilities }
  } catch (error) {
    takeDown()
    throw error
  }
}

/** Opens the place, and clears away what workers that died have left on this machine. */
export async function openDeliveryPlace(options: DeliveryPlaceOptions): Promise<DeliveryPlace> {
  const { chosen, dataDirectory, writeToDisk, announce } = options
  if (chosen !== null || canProveMemory()) return await openInMemory(options)
  const mount = openTaskDirectories(join(dataDirectory, 'tasks'), { mayHoldSecrets: writeToDisk })
  const kind = writeToDisk ? 'disk' : 'none'
  announce({ event: 'delivery', root: mount.root, kind, swappable: writeToDisk, isolation: 'directory' })
  // Nothing keeps the tasks of root apart here, which is not chosen in silence either.
  return { mount, capabilities: { ...WITHOUT_ISOLATION, root: !writeToDisk && process.geteuid?.() === 0 } }
}
