import type { Abortable } from '@leastwise/contract'
import type { SecretEnvOptions } from './secret-variables.ts'

/**
 * The secrets that `secrets.grant` has given to a node or its zone. The manager sends a value only after the program
 * has requested that value. From then on the node keeps the current value in memory, until the grant is revoked or the
 * node ends. The grant does not give the value to the node's tasks.
 *
 * Each returned buffer is a new copy. Overwrite it with `fill(0)` when you are done.
 *
 * During a rotation, `NAME.next` and then `NAME.previous` name the other valid value of a secret that you have read.
 * At other times, `get` refuses these names from memory with `SECRET_NOT_GRANTED`.
 */
export interface NodeSecrets {
  /**
   * Returns the current value. The first call for a name asks the manager, and waits up to 30 seconds for a manager.
   * Later calls answer from memory, even while the manager is unreachable. An update or a revocation reaches the node a
   * moment after the manager's call has resolved. If the node has learned that a name is not granted, the call does not
   * wait for an unreachable manager.
   *
   * The manager is told that the node uses the value that was read. So a rotation of the secret waits until you call
   * `get` again, unless you use `watch`.
   *
   * @throws SecretsError `SECRET_NOT_GRANTED`, whether or not the secret exists; `SECRET_EXPIRED` at the first call.
   * @throws SwarmError `MANAGER_UNREACHABLE` after the wait; `NODE_EVICTED`.
   * @throws ClusterError `NODE_CLOSED`, `NODE_FULL`, `MANAGER_TOO_OLD`; `SECRET_SEALED` without a reader key.
   * @throws TrustError `SEALED_VALUE_REFUSED` on a node with a reader key.
   *
   * @example
   * ```ts
   * await manager.secrets.create({ name: 'smtp', value: 'one' })
   * await manager.secrets.grant('smtp', { nodeId: agent.id })
   * assert.equal(String(await agent.secrets.get('smtp')), 'one')
   * ```
   */
  readonly get: (name: string, options?: Abortable) => Promise<Buffer>
  /**
   * Yields the current value and each new value, until the node ends or the signal aborts. It waits for a manager
   * without a time limit. When your loop requests the next value, the node reports to the manager that the previously
   * yielded value is in use.
   *
   * @throws SecretsError `SECRET_NOT_GRANTED` also when the grant is revoked. Stop using the value then.
   *
   * @example
   * ```ts
   * await manager.secrets.import('PASSWORD=one', { grant: { nodeId: agent.id } })
   * const passwords = agent.secrets.watch('PASSWORD') // a service uses: for await (const value of …)
   * assert.equal(String((await passwords.next()).value), 'one')
   * await manager.secrets.update('PASSWORD', 'two')
   * assert.equal(String((await passwords.next()).value), 'two')
   * ```
   */
  readonly watch: (name: string, options?: Abortable) => AsyncGenerator<Buffer, void, void>
}

/** The secrets of an agent or a node. */
export interface AgentSecrets extends NodeSecrets {
  /**
   * Returns the current values of all granted secrets as text, by their names. The first call waits up to 30 seconds
   * for a manager. Later calls with the same prefix answer from memory while no manager is reachable. The call counts
   * as a `get` of each secret.
   *
   * The manager chooses the names. So take the variables that you expect, and do not copy all of them into
   * `process.env`: a variable such as `NODE_OPTIONS` would let the manager run code in your child processes.
   *
   * @throws ClusterError `USAGE` for a value that is not UTF-8; `INPUT_TOO_LARGE` above 1 MiB in all; `MANAGER_TOO_OLD`
   * from a manager that is not yet updated; and the errors of `get`.
   *
   * @example
   * ```ts
   * await manager.secrets.import('PAGE_SIZE=50', { prefix: 'shop.', grant: { nodeId: agent.id } })
   * assert.deepEqual(await agent.secrets.env({ prefix: 'shop.' }), { PAGE_SIZE: '50' })
   * ```
   */
  readonly env: (options?: SecretEnvOptions) => Promise<Record<string, string>>
}
