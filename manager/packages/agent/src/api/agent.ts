import type { EventStream, NodeAnnouncement } from '@leastwise/contract'
import type { NodeHttp, ServiceTls } from '@leastwise/peer'
import type { IdentityBundle, ServiceIdentity } from '../identities/identity-api.ts'
import type { AgentSecrets } from '../secrets/granted/secrets-api.ts'
import type { AgentTaskHandler } from '../tasks/handlers/task-handler.ts'
import type { NetworkKeys } from './network-keys.ts'

/**
 * A cluster node that runs in this process, and starts no program and no container. The agent keeps a session with a
 * manager, renews its certificate, and runs only the functions that you register.
 */
export interface Agent extends AsyncDisposable {
  /** The id changes if the node loses its identity and joins again. The event `joined` tells of that. */
  readonly id: string
  readonly clusterId: string
  /** Mutual TLS for services between the nodes of the cluster. */
  readonly tls: ServiceTls
  /**
   * Signs this node's HTTP requests, and verifies the requests of other nodes. This also works through a proxy that
   * terminates TLS.
   */
  readonly http: NodeHttp
  /** The secrets that are granted to this node or its zone. */
  readonly secrets: AgentSecrets
  /**
   * Returns the certificate and the JWTs of a service that is granted to this node's zone. With them, a program logs in
   * to PostgreSQL, Vault or a cloud without a password.
   *
   * @throws `IDENTITY_NOT_GRANTED`, `MANAGER_UNREACHABLE`, `MANAGER_TOO_OLD`
   *
   * @example
   * ```ts
   * import { openManager } from 'leastwise'
   * import { openAgent } from 'leastwise/agent'
   *
   * const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', trustDomain: 'prod.example' })
   * await manager.identities.grant({ service: 'shop', zone: 'api' })
   * const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
   * const agent = await openAgent({ directory: 'agent', managers: [manager.address], token })
   *
   * const shop = await agent.identity('shop')
   * assert.equal(shop.spiffeId, 'spiffe://prod.example/zone/api/service/shop')
   * assert.match(shop.tls().cert, /BEGIN CERTIFICATE/)
   * await agent.close()
   * await manager.close()
   * ```
   */
  readonly identity: (service: string) => Promise<ServiceIdentity>
  /**
   * Returns the keys that verify services and tasks. This needs no grant. Only the first call waits for a manager, which
   * then sends each change.
   *
   * @throws `IDENTITY_NOT_CONFIGURED`, `MANAGER_UNREACHABLE`, `MANAGER_TOO_OLD`
   */
  readonly identityBundle: () => Promise<IdentityBundle>
  /**
   * Registers a function that runs tasks. A function with a name runs the tasks that have this name as their `handler`.
   * A function without a name runs the tasks that have only a `spec`. Each name can be registered once, at any time. If
   * a task arrives before its function is registered, the task waits.
   *
   * A name has 1 to 64 letters, digits and `_ . : / -`, with a letter or digit first.
   *
   * @example
   * ```ts
   * agent.run<{ customer: string }>('bill', ({ spec }) => ({ message: `billed ${spec.customer}` }))
   * const job = { handler: 'bill', spec: { customer: 'ada' }, key: 'bill-ada-2027-01', timeoutMs: 60_000 }
   * const { id } = await manager.tasks.create(job)
   * assert.equal((await manager.tasks.ended(id)).message, 'billed ada')
   * assert.equal((await manager.tasks.create(job)).id, id) // the key keeps it from running twice
   * ```
   */
  readonly run: {
    <Spec = unknown>(handler: AgentTaskHandler<Spec>): void
    <Spec = unknown>(name: string, handler: AgentTaskHandler<Spec>): void
  }
  /**
   * Yields the keys that all nodes share: first the current keys, and then the new keys after each change, until the
   * node is closed. The managers need the option `networkKeys`.
   */
  readonly networkKeys: (options?: { readonly signal?: AbortSignal }) => AsyncGenerator<NetworkKeys, void, void>
  /** Yields events for operators: first the recent events, and then each new event until the node is closed. */
  readonly events: EventStream<NodeAnnouncement>['read']
  /**
   * Resolves with `closed` when the program has closed the node. Resolves with `evicted` when the node was removed or
   * has left the cluster. Rejects if an error stopped the node, such as `IDENTITY_LOST`. After `evicted` the directory
   * has no identity, so the next start joins as a new node.
   */
  readonly closed: Promise<'closed' | 'evicted'>
  /** Closes the node. Each task is stopped within its grace period, and then its secrets are wiped. */
  readonly close: () => Promise<void>
  /**
   * Closes the node, removes the node from the cluster, and deletes the node's identity from the directory. Running
   * tasks first get their grace periods to stop. A second call returns the result of the first call. The call also
   * resolves if the node was already removed.
   *
   * If the call rejects, the node is closed and keeps its identity. Then open the node again and repeat the call, or
   * evict the node.
   *
   * @throws `MANAGER_UNREACHABLE`; `MANAGER_REFUSED` from a manager that is not yet updated; `NODE_CLOSED` after `close`;
   * `USAGE` with the option `multiProcess`, and the node then stays open.
   *
   * @example
   * ```ts
   * await agent.leave()
   * assert.deepEqual(manager.nodes.list({ role: 'worker' }), [])
   * ```
   */
  readonly leave: () => Promise<void>
}
