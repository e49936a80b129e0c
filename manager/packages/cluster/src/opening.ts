import type { NodeOptions } from '@leastwise/agent'
import { copyWithKeys, keepLoadingContext } from '@leastwise/base'
import {
  checkArgument,
  copyOpenOptions,
  openWithRuntimeChecks,
  type ReceiptsCheck,
  refuseUndefinedOptions,
  validateOptions,
} from '@leastwise/contract'
import type { DeciderJournal, JournalOptions, StoreJournalOptions } from '@leastwise/log/journal/journal-types.ts'
import type { AnyDecider, Deciders, ManagerOptions } from '@leastwise/manager'
import type { Manager } from '@leastwise/manager/open-manager'
import type { Restored, RestoreOptions } from '@leastwise/manager/restore'
import type { Node } from '@leastwise/runner/open-node'

keepLoadingContext()

// Each function in this file imports its implementation on demand. So a program spends no start time or memory on the
// functions that it does not call.

/**
 * Opens the manager in a directory or a store. The first call creates a new cluster. While the manager is open, you can
 * send commands to it with `leastwise --data DIRECTORY`.
 *
 * @throws RaftLogError `KEYS_LOCKED` if the manager is locked and no unlock key is given, `KEYS_WRONG` if the key is
 * wrong.
 * @throws ClusterError `ALREADY_RUNNING` if the manager is open already, `NOT_LOCKED` if a key is given for an
 * existing manager that is not locked, `ADDRESS_REFUSED` and the like.
 * @throws TypeError for an option that does not exist.
 *
 * @example
 * ```ts
 * import { openManager } from 'leastwise'
 *
 * const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0' })
 * assert.equal(manager.nodes.list().length, 1)
 * await manager.close()
 * ```
 */
export async function openManager<const States extends Deciders = Readonly<Record<string, AnyDecider>>>(
  options: ManagerOptions<States>,
): Promise<Manager<States>> {
  const copied = copyOpenOptions(options)
  const managers = await import('@leastwise/manager/open-manager')
  return await openWithRuntimeChecks('openManager', copied, async () => await managers.openManager(copied))
}

/**
 * Opens a node that **runs the commands of its managers on this machine**. If you need only an identity, secrets or your
 * own functions, use `openAgent` from `leastwise/agent`.
 *
 * The call opens the node in a directory, and joins the cluster the first time. Before it joins, the node verifies that the
 * manager belongs to the token's cluster.
 *
 * @throws ClusterError `TOKEN_NEEDED` if the token is missing the first time, `ALREADY_RUNNING` if the node is open
 * already.
 * @throws SwarmError `MANAGER_UNREACHABLE`, `MANAGER_UNTRUSTED`, `JOIN_TOKEN_REJECTED` and the like when joining fails.
 * @throws TypeError for an option that does not exist.
 *
 * @example
 * ```ts
 * import { openNode } from 'leastwise'
 *
 * const { token } = await manager.tokens.create({ role: 'worker' })
 * const node = await openNode({ directory: 'node', managers: [manager.address], token })
 * assert.equal(node.clusterId, manager.clusterId)
 * await node.close()
 * ```
 */
export async function openNode(options: NodeOptions): Promise<Node> {
  const copied = copyOpenOptions(options)
  const nodes = await import('@leastwise/runner/open-node')
  return await openWithRuntimeChecks('openNode', copied, async () => await nodes.openNodeWithDependencies(copied, {}))
}

/**
 * Opens the journal in a directory or a store, and creates it the first time. It is `openJournal` of
 * `leastwise/raftlog/node`, loaded on demand.
 *
 * @throws RaftLogError with the codes that are listed there.
 * @throws TypeError for an option that does not exist, and for a state that is not plain data.
 *
 * @example
 * ```ts
 * import { createUnlockKey, openJournal } from 'leastwise'
 *
 * const options = {
 *   directory: 'journal',
 *   initial: 0,
 *   evolve: (sum: number, event: { amount: number }) => sum + event.amount,
 * }
 * const journal = await openJournal(options)
 * await journal.append({ amount: 5 }) // durable once this resolves
 * assert.equal(journal.state, 5)
 *
 * const unlockKey = createUnlockKey() // keep it before you lock: nothing opens the journal without it
 * await journal.lock({ unlockKey })
 * await journal.close()
 * await assert.rejects(openJournal(options), { code: 'KEYS_LOCKED' })
 * await (await openJournal({ ...options, unlockKey })).close()
 * ```
 */
export async function openJournal<State, Event, Command = never>(
  options: JournalOptions<State, Event, Command> | StoreJournalOptions<State, Event, Command>,
): Promise<DeciderJournal<State, Command, Event>> {
  const [own, wipe] = copyWithKeys(options)
  const journals = await import('./journal.ts')
  return await openWithRuntimeChecks('openJournal', own, async () => await journals.openJournal(own)).finally(wipe)
}

/**
 * Verifies a whole backup, and then restores a manager from the backup. Afterwards, open the manager with the same
 * unlock key. With `store` or `log: postgresLog(…)`, the call fills an empty database. The source is then a backup or
 * the directory of a stopped manager.
 *
 * @throws ClusterError `ALREADY_FOUNDED` if the directory holds a manager, `CLUSTER_EXISTS` if etcd or the database
 * holds a cluster.
 * @throws RaftLogError if the backup is damaged, or does not match the unlock key or the digest.
 *
 * @example
 * ```ts
 * import { createUnlockKey, restoreManager } from 'leastwise'
 *
 * const unlockKey = createUnlockKey()
 * await manager.autolock.on({ unlockKey })
 * const { file, digest } = await manager.backup('manager.backup')
 * const { nodeId } = await restoreManager({ file, digest, unlockKey, directory: 'restored' })
 * assert.equal(nodeId, manager.id)
 * ```
 */
export async function restoreManager(options: RestoreOptions): Promise<Restored> {
  const copied = copyOpenOptions(options)
  const restoring = await import('@leastwise/manager/restore')
  return await openWithRuntimeChecks('restoreManager', copied, async () => await restoring.restoreManager(copied))
}

/**
 * Verifies the receipts that `secrets.signedReceipts` returned. The check needs no manager.
 *
 * @param options - `trustBundle` is the cluster's root certificate in PEM. `after` is the `hash` that an earlier call
 * of this function returned. The hash chain of the receipts must contain that hash. With `LAST:HASH` of that call, a
 * gap between the two files gives `RECORDS_DROPPED`.
 * @throws ClusterError `RECEIPTS_ALTERED`, `RECORDS_DROPPED`
 */
export async function verifyReceipts(
  receipts: string,
  options: { readonly trustBundle: string; readonly after?: string },
): Promise<ReceiptsCheck> {
  return await verifyHistory('receipts', receipts, options)
}

/**
 * Verifies the audit trail that `signedAudit` returned. The check needs no manager.
 *
 * @param options - As for {@link verifyReceipts}.
 * @throws ClusterError `AUDIT_ALTERED`, `RECORDS_DROPPED`
 */
export async function verifyAudit(
  audit: string,
  options: { readonly trustBundle: string; readonly after?: string },
): Promise<ReceiptsCheck> {
  return await verifyHistory('audit', audit, options)
}

async function verifyHistory(
  kind: 'audit' | 'receipts',
  text: string,
  options: Parameters<typeof verifyAudit>[1],
): Promise<ReceiptsCheck> {
  const method = kind === 'audit' ? 'verifyAudit' : 'verifyReceipts'
  checkArgument(method, kind, text, 'a string')
  const { trustBundle, after } = validateOptions(method, options, { after: 'a string?', trustBundle: 'a string' })
  refuseUndefinedOptions(method, options)
  const { verifySignedHistory } = await import('@leastwise/manager/signed-history')
  return await verifySignedHistory(kind, text, trustBundle, after)
}
