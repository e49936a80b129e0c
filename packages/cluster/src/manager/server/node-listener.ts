import { createServer } from 'node:tls'
import { dangerouslyExposeManagerToTheInternet, type HotTls } from '@leastwise/identity/node'
import { createSwarmServer, type SwarmServer, type SwarmServerOptions } from '@leastwise/swarm/node'
import type { Address } from '../../system/address.ts'
import { listen } from './listen.ts'

/** The listener to which nodes connect. */
export interface NodeListener extends Pick<SwarmServer, 'close' | 'recheck' | 'sessions'> {
  readonly port: number
}

/** Opens a manager's listener for nodes: {@link openNodeDoor}, or one that stays inside this process. */
export type OpenNodeDoor = (
  where: Address,
  options: SwarmServerOptions & { readonly tls: HotTls },
) => Promise<NodeListener>

/** Listens for nodes on the network. */
export const openNodeDoor: OpenNodeDoor = async (where, { tls, ...options }) => {
  const swarm = createSwarmServer({
    ...options,
    ...(where[dangerouslyExposeManagerToTheInternet] === true ? { [dangerouslyExposeManagerToTheInternet]: true } : {}),
  })
  const server = createServer({ ...tls.serverOptions(), ...swarm.serverOptions })
  tls.serve(server)
  swarm.attach(server)
  const { port } = await listen(server, where)
  return { ...swarm, port }
}
