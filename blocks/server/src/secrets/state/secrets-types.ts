// The public types of `openSecrets`: its options and its result.

import type { BlockMethods, BlockOptions, WithStorage } from '@leastwise/storage/block/open-block.ts'

/** The part of a result of `openCa` that the secrets use. */
export interface SecretsCa {
  readonly clusterId: string
  readonly node: (nodeId: string) => Promise<{ readonly zone?: string | undefined } | null>
  readonly evictions: () => Promise<string>
  /** Only a grant with a service needs it. */
  readonly serviceBundle?: () => Promise<string>
}

/** Options of {@link openSecrets}: give `ca`, `unlockKey`, and either `directory` or `store`. */
export type SecretsOptions = WithStorage<BlockOptions> & {
  /**
   * A result of `openCa`. It says which nodes are in the cluster, and in which zone. To replace a method, wrap it with
   * `Object.create(ca)`. A copy such as `{ ...ca }` is refused. With an object of your own, the tasks of an evicted node
   * are not released.
   */
  readonly ca: SecretsCa
  /**
   * The key that encrypts the stored secrets: the key encryption key (KEK). To rotate it, pass `[next, previous]`. The
   * state then opens with either key, and is encrypted again with `next`.
   */
  readonly unlockKey: string | Uint8Array | readonly (string | Uint8Array)[]
  /**
   * Makes `remove` fast. By default, each `remove` writes the whole state again to erase the value. With `true`, the
   * secret is removed at once, but its encrypted value stays in the storage for up to a minute, or until `close`.
   */
  readonly deferErasure?: boolean | undefined
}

/** A secret in the result of {@link Secrets.list}. */
export interface StoredSecret {
  readonly name: string
  /** Only nodes in these zones can get the secret. It is absent if any node can. */
  readonly zones?: readonly string[]
  /** Only tasks of these services can get the secret. It is absent if any task can. */
  readonly services?: readonly string[]
  readonly sizeBytes: number
  readonly createdAt: number
  readonly updatedAt: number
  /** The version of the value, as in the events `changed` and `secrets-received`. Only a mock may lack it. */
  readonly version?: number
  /** The tasks to which the secret is granted, sorted by their ids. */
  readonly users: readonly { readonly taskId: string; readonly nodeId: string }[]
}

/** The secrets of a cluster. Each call reads the store first, and each change is durable when its promise resolves. */
export interface Secrets extends BlockMethods {
  /**
   * Creates a secret, or replaces its value. Running tasks get the new value in their files, and are not restarted. The
   * previous value is erased from the storage within a minute.
   *
   * With `zones`, only nodes in those zones can get the secret, and with `services` only tasks of those services. When
   * you replace a value, you may leave both out: the secret keeps them.
   *
   * Each call stores and sends a new version, even of the same value.
   *
   * With `ifVersion`, the secret must have that `version` in `list()`, and a missing secret has 0. The check is part of
   * the commit, so only one of two servers wins. A secret that is created again starts at version 1.
   *
   * @throws SecretsError `SECRET_EXISTS` if the secret exists with other zones or services, or with a name that
   *   differs only in case. Also `SECRET_NAME_INVALID`, `SECRET_REACH_INVALID`, `STATE_TOO_LARGE`, and
   *   `SECRET_VALUE_SIZE` for a value that is too large, is empty, or has only line ends.
   * @throws SecretsError `SECRET_VERSION_STALE` if the secret has another version than `ifVersion`.
   * @throws TypeError for an unknown option, and for one that is `undefined`.
   */
  readonly put: (
    name: string,
    value: string | Uint8Array,
    options?: Pick<StoredSecret, 'services' | 'zones'> & { readonly ifVersion?: number },
  ) => Promise<void>
  /**
   * Removes a secret. When the call resolves, its values are erased from the storage, unless `deferErasure` is set. If
   * a store fails to delete its old records (`trim`), the process emits a warning, and tries again each minute.
   *
   * @throws SecretsError `SECRET_IN_USE` while a task has the secret, and `SECRET_UNKNOWN`.
   */
  readonly remove: (name: string) => Promise<void>
  /** Returns the secrets without their values, sorted by name. */
  readonly list: () => Promise<readonly StoredSecret[]>
  /**
   * Assigns a task to a worker, together with the secrets that the task may read. You choose `taskId`. `files` maps
   * each file name to the name of a secret: `{ 'db.pass': 'db' }` puts the secret `db` into the file `db.pass`.
   *
   * The call resolves when the grant is stored, and does not wait for the worker. Repeating a current grant changes
   * nothing. To restart a task or move it to another node, call `release` first. If its node is evicted, you need no
   * `release`.
   *
   * @throws SecretsError `NODE_UNKNOWN`, `SECRET_UNKNOWN`, `SECRET_WRONG_ZONE`, `SECRET_WRONG_SERVICE`,
   *   `TASK_GRANTED`, `ID_INVALID`, `REFERENCE_INVALID`.
   * @throws IdentityError `AUTHORITY_UNFIT` for a `service` under an external CA.
   */
  readonly grant: (task: {
    readonly taskId: string
    readonly nodeId: string
    readonly files: Readonly<Record<string, string>>
    /**
     * Gives the task a certificate with this name, which its worker renews. The file `service.pem` has the key and the
     * chain, and `service-ca.pem` the roots of all services. The name has 1 to 40 characters of a-z, 0-9 and hyphen,
     * begins with a letter, and does not end with a hyphen. It is no name such as `swarm-manager`, and no node id.
     */
    readonly service?: string
    /** The lifetime of each such certificate, from 10 seconds to a day. The default is an hour. */
    readonly serviceLifetimeMs?: number
  }) => Promise<void>
  /**
   * Ends the grant of a task. Its worker then stops the task, and wipes its files. The call does not wait for the
   * worker, and also succeeds for an unknown task.
   *
   * @throws SecretsError `ID_INVALID` for an id that `grant` would refuse, such as one with a line end.
   */
  readonly release: (taskId: string) => Promise<void>
  /**
   * Answers a worker's `ask`, if you use your own transport in place of `serveHttps`. The result is a text with that
   * node's tasks and their secrets, which are not encrypted. Send it unchanged to that node, and never log it.
   *
   * @param peer - The result of `identity.peerOf`.
   * @param after - The first argument of the worker's `ask`. The call then waits up to 10 seconds for a change.
   */
  readonly assignments: (
    peer: { readonly nodeId: string; readonly clusterId: string },
    after?: string,
  ) => Promise<string>
}

/**
 * The result of {@link openSecrets}. Later releases add methods and fields here, so give a mock the type
 * {@link Secrets}.
 */
export interface OpenSecrets extends Secrets {
  /** Returns the secrets without their values, sorted by name. */
  readonly list: () => Promise<readonly (StoredSecret & { readonly version: number })[]>
  /**
   * Returns the current grants, sorted by task id. Use it to find your jobs that no longer have a grant, because your
   * server may have missed their `task-ended`. Do that after a restart, and after the events `node-removed` and
   * `missed`.
   */
  readonly grants: () => Promise<readonly Parameters<Secrets['grant']>[0][]>
  /**
   * Replaces the zones of a secret. Its tasks keep running.
   *
   * @throws SecretsError `SECRET_IN_USE` for tasks outside these zones, `SECRET_REACH_INVALID`, `SECRET_UNKNOWN`.
   */
  readonly setZones: (name: string, zones: readonly string[]) => Promise<void>
  /**
   * Sets or replaces the services of a secret. Its version and its grants stay, so its tasks keep running. No call
   * removes the limit. A service that leaves the list may still know the value, so put a new one.
   *
   * @throws SecretsError `SECRET_IN_USE` if a grant of the secret has another service, or none. The error names those
   *   tasks in `taskIds`: release them first.
   * @throws SecretsError `SECRET_REACH_INVALID` for an empty list or a malformed name, and `SECRET_UNKNOWN`.
   */
  readonly setServices: (name: string, services: readonly string[]) => Promise<void>
  /**
   * Returns a secret's value, so that your own route can send it to the node that has called. The node needs no grant,
   * and the call stores nothing. Choose `name` on the server: if you take it from the request, a node can read each
   * secret of its zone.
   *
   * @param peer - The result of `identity.peerOf`. The secret must have zones, and the node must be in one of them.
   * @throws SecretsError `NODE_UNKNOWN`, `SECRET_NAME_INVALID`, `SECRET_UNKNOWN`, `SECRET_WRONG_ZONE`, and
   *   `SECRET_WRONG_SERVICE` for each secret with `services`.
   */
  readonly read: (peer: { readonly nodeId: string; readonly clusterId: string }, name: string) => Promise<Buffer>
}
