import { type CaOptions, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { type Handlers, type Home, rootName } from './protocol.js'

export interface ManagerOptions extends Pick<CaOptions, 'clock'> {
  /** All managers share this store. It has the CA and the join tokens. */
  readonly store: Store
  readonly home: Home
  /** One key, or `[next, former]`. */
  readonly unlockKey: readonly string[]
  readonly lifetimeMs: number
}

export async function openManager({ store, home, lifetimeMs, ...shared }: ManagerOptions) {
  const ca = await openCa({ ...shared, store, lifetimeMs })
  const tokens = await openJoinTokens({ ...shared, store, trustBundle: () => ca.trustBundle })
  const me = await openIdentity({ ...shared, ...home, ca })

  /** Runs a command of the operator. The answer is JSON, and means that the change is stored. */
  async function operate(command: string): Promise<string> {
    const [verb, nodeId = ''] = command.trim().split(/ +/)
    if (verb === 'promote') await ca.setRole(nodeId, 'manager')
    else if (verb === 'demote') await ca.setRole(nodeId, 'worker')
    else if (verb === 'evict') await ca.evict(nodeId)
    else if (verb === 'rotate') await ca.rotateRoot()
    else if (verb !== 'invite' && verb !== 'status')
      return JSON.stringify({ commands: ['invite', 'status', 'promote NODE', 'demote NODE', 'evict NODE', 'rotate'] })
    // `nodes` reads the store to its end, so the roots below are current too.
    const nodes = await ca.nodes()
    const { trustBundle, nextRoot } = ca
    if (verb !== 'invite')
      return JSON.stringify({ root: rootName(trustBundle), nextRoot: nextRoot && rootName(nextRoot), nodes })
    return JSON.stringify({ token: (await tokens.create({ role: 'worker' })).token, trustBundle })
  }

  const handlers: Handlers = {
    // With `csr`, a worker can repeat a join whose answer was lost, also at the other manager.
    Join: async ({ token = '', csr = '' }) => await ca.sign(csr, await tokens.redeem(token, { csr })),
    // Id and role come from the sender's certificate, and never from its message.
    Renew: async ({ csr = '' }, sender) => await ca.sign(csr, sender()),
    List: async (_, sender) => {
      sender()
      return await ca.evictions()
    },
    Operate: async ({ command = '' }, sender) => {
      sender('manager')
      return await operate(command)
    },
  }
  const close = async (): Promise<void> => {
    for (const block of [me, tokens, ca]) await block.close()
  }
  return { me, handlers, operate, close }
}
