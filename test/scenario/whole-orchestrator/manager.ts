import { type CaOptions, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { assignmentsOf, completeSet, encodeAssignmentSet, secretByName, secretCatalogue } from 'leastwise/secrets'
import { openJoinTokens } from 'leastwise/tokens/node'
import { type Handlers, type Home, rootName } from './protocol.js'

export interface ManagerOptions extends Pick<CaOptions, 'clock'> {
  /** All managers share this store. It has the CA, the join tokens, and the journal of secrets and tasks. */
  readonly store: Store
  readonly home: Home
  /** One key, or `[next, former]`. */
  readonly unlockKey: readonly string[]
  readonly lifetimeMs: number
}

export async function openManager({ store, home, lifetimeMs, ...shared }: ManagerOptions) {
  const ca = await openCa({ ...shared, store, lifetimeMs })
  const tokens = await openJoinTokens({ ...shared, store, trustBundle: () => ca.trustBundle })
  const journal = await openJournal({ store, unlockKey: shared.unlockKey, ...secretCatalogue })
  const me = await openIdentity({ ...shared, ...home, ca })

  /** Creates a secret, or gives it a new value. A secret's name is also its id. */
  async function setSecret(name: string, text: string): Promise<void> {
    const change = { id: name, name, value: Buffer.from(text), labels: {}, now: Date.now() }
    await journal.sync()
    await journal.commit({ type: secretByName(journal.state, name) === null ? 'create' : 'update', ...change })
  }

  /** Runs a command of the operator. The answer is JSON, and means that the change is stored. */
  async function operate(command: string): Promise<string> {
    const [verb, id = '', nodeId = '', ...secrets] = command.trim().split(/ +/)
    const references = secrets.map((name) => ({ secretId: name, target: name, uid: null, gid: null, mode: 0o400 }))
    if (verb === 'secret') await setSecret(id, command.replace(/^ *secret +\S+ ?/, ''))
    else if (verb === 'run') await journal.commit({ type: 'grant', taskId: id, nodeId, references })
    else if (verb === 'stop') await journal.commit({ type: 'release', taskId: id })
    else if (verb === 'promote') await ca.setRole(id, 'manager')
    else if (verb === 'demote') await ca.setRole(id, 'worker')
    else if (verb === 'evict') await ca.evict(id).then(() => journal.commit({ type: 'release-node', nodeId: id }))
    else if (verb === 'rotate') await ca.rotateRoot()
    else if (verb !== 'invite' && verb !== 'status') return JSON.stringify({ error: 'UNKNOWN_COMMAND' })
    // `nodes` reads the store to its end, so the roots below are current too.
    const nodes = await ca.nodes()
    const [trustBundle, nextRoot] = [ca.trustBundle, ca.nextRoot && rootName(ca.nextRoot)]
    if (verb !== 'invite') return JSON.stringify({ root: rootName(trustBundle), nextRoot, nodes })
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
    // A node gets only the secrets of its own tasks.
    Tasks: async (_, sender) => {
      const { nodeId } = sender()
      await journal.sync()
      return Buffer.from(encodeAssignmentSet(completeSet(assignmentsOf(journal.state, nodeId)))).toString()
    },
    Operate: async ({ command = '' }, sender) => {
      sender('manager')
      return await operate(command)
    },
  }
  const close = async (): Promise<void> => {
    for (const block of [me, journal, tokens, ca]) await block.close()
  }
  return { me, handlers, operate, close }
}
