import type { ManagerOptions } from '../manager/startup/manager-options.ts'
import type { AnyDecider } from '../storage/own-state/any-decider.ts'
import type { NodeOptions } from '../worker/node-options.ts'
import type { Journal, JournalOptions } from './journal.ts'
import type { Manager } from './open-manager.ts'
import type { Node } from './open-node.ts'

// Each function loads its code on demand. A program that uses only one of them, or only types, saves the start time and
// the memory of the others.

/**
 * Opens the manager in a directory, and founds its cluster the first time. While it is open,
 * `leastwise --data DIRECTORY` sends it commands.
 *
 * @throws RaftLogError `KEYS_LOCKED` if the manager is locked and no unlock key is given, `KEYS_WRONG` if the key is
 * wrong.
 * @throws ClusterError `ALREADY_RUNNING` if it is open already, `NOT_LOCKED` if a key is given for a manager that is
 * not locked, `ADDRESS_REFUSED` and the like.
 * @throws TypeError for an option that does not exist.
 */
export async function openManager<
  const States extends Readonly<Record<string, AnyDecider>> = Readonly<Record<string, AnyDecider>>,
>(options: ManagerOptions<States>): Promise<Manager<States>> {
  const managers = await import('./open-manager.ts')
  return await managers.openManager(options)
}

/**
 * Opens the node in a directory, and joins the cluster the first time. Before it joins, the node verifies that the
 * manager belongs to the token's cluster.
 *
 * @throws ClusterError `TOKEN_NEEDED` if the token is missing the first time, `ALREADY_RUNNING` if it is open already.
 * @throws SwarmError `MANAGER_UNREACHABLE`, `MANAGER_UNTRUSTED`, `JOIN_TOKEN_REJECTED` and the like when joining fails.
 * @throws TypeError for an option that does not exist.
 */
export async function openNode(options: NodeOptions): Promise<Node> {
  const nodes = await import('./open-node.ts')
  return await nodes.openNode(options)
}

/**
 * Opens the journal in a directory, and creates it the first time.
 *
 * @throws RaftLogError `KEYS_LOCKED` if the journal is locked and no key is given, `KEYS_WRONG` if the key is wrong,
 * `LOG_BUSY` if it is open already, `LOG_MISSING` if it has lost its log or its keys.
 * @throws ClusterError `STATE_TOO_NEW` if a higher `version` has written, `STATE_UNREADABLE` if `evolve` fails on a
 * stored event, `NOT_LOCKED` if a key is given for a journal that is not locked, `DATA_DIRECTORY_OPEN` and the like if
 * the directory is not safe.
 * @throws TypeError for an option that does not exist, and for a state that is not plain data.
 */
export async function openJournal<State, Event>(options: JournalOptions<State, Event>): Promise<Journal<State, Event>> {
  const journals = await import('./journal.ts')
  return await journals.openJournal(options)
}
