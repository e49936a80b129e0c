import { asError, errorCodeOf, isError, recognizeCopiesOf } from '@leastwise/base'

/** All error codes of this package. `manager/docs/reference/errors.md` explains each one. */
export const CLUSTER_ERROR_CODES = [
  // Another program listens on this port. Remedy: Stop the other program, or choose another port.
  'ADDRESS_IN_USE',
  // The string is not an address. Cause: The port is missing, IPv6 has no brackets, or a URL has a user or a query, or is given for listening. An advertised address is a multicast address. Remedy: Write `HOST:PORT`, `[IPV6]:PORT` or `https://HOST/PATH`.
  'ADDRESS_INVALID',
  // This machine cannot listen on this address. Cause: The address belongs to another machine, or the port is below 1024. Remedy: Choose another address or port.
  'ADDRESS_REFUSED',
  // The existing managers have not given this new manager access to the shared log. Cause: No manager is the leader, or
  // this manager was removed. Remedy: Start an existing manager, then restart the new manager.
  'ADMISSION_REFUSED',
  // The data directory already holds a manager. Remedy: Restore into another directory.
  'ALREADY_FOUNDED',
  // Autolock is on already. Remedy: `autolock rotate` makes a new unlock key.
  'ALREADY_LOCKED',
  // A manager or worker runs with this data directory already. Remedy: Stop the other one, use another directory, or
  // [wait for it or share the node](../../manager/docs/operations/storage.md#one-process-at-a-time).
  'ALREADY_RUNNING',
  // The command may have taken effect, but its answer was lost. Cause: The manager ended, or standard output cannot be
  // written. Or the manager has reached its limit of open files: each local call and each local wait uses one. Remedy:
  // Check whether it took effect before you repeat it.
  'ANSWER_LOST',
  // The file of audit records is not authentic, or does not continue the given hash. Cause: The file was changed or
  // truncated, the cluster has replaced its root, or the manager was restored. Remedy: Export the trail again with
  // `audit --json`, or name the old root with `--root`. After a restore, give a hash from before the backup.
  'AUDIT_ALTERED',
  // The clock of this machine is years behind. Cause: The clock has no battery. Remedy: Set the clock, then create the
  // cluster.
  'CLOCK_WRONG',
  // This etcd already holds a cluster. Cause: A second manager was started as if it were the first. Remedy: Join with `--join` and a manager token, or use another etcd.
  'CLUSTER_EXISTS',
  // Secrets and tasks would take more than 640 MiB. Remedy: Remove some secrets or tasks. Store large data elsewhere,
  // and keep only its encryption key as a secret.
  'CLUSTER_FULL',
  // The container engine does not answer. Cause: The engine is stopped, the socket path is wrong, or the worker's user
  // may not open the socket. Remedy: Start the engine, and check `--containers`.
  'CONTAINER_ENGINE_UNREACHABLE',
  // The container engine cannot create, start or remove a container. The message gives the engine's reason. Cause: A
  // port is in use, the network is missing, or the image has no command. Remedy: Correct the task, or the worker's
  // options.
  'CONTAINER_REFUSED',
  // The data directory or a file in it belongs to another user. Cause: One start was with `sudo`, and another was not.
  // Remedy: Run as that user, or choose another directory.
  'DATA_DIRECTORY_FOREIGN',
  // The data directory is not created. Cause: Its path has a broken symbolic link, no shell has expanded the path, or a
  // build would replace the directory.
  // Remedy: Correct the path, mount the volume, or create the missing directory first.
  'DATA_DIRECTORY_MISSING',
  // All users can write to a data directory that is not empty. With `multiProcess`, write access for its group is also
  // refused. Or a running program of a task would see a new data directory. Remedy: Check its files and run
  // `chmod 700` on it, or use a new subdirectory. Open a new one before that program starts.
  'DATA_DIRECTORY_OPEN',
  // The data directory cannot be written, or is a file. Cause: Permissions are missing, or the mount is read-only. Remedy: Give this user write access, or choose another directory.
  'DATA_DIRECTORY_UNWRITABLE',
  // No space is left on the disk. `status` says `read-only`. Remedy: Free some space. A running manager then takes
  // changes again by itself.
  'DISK_FULL',
  // The data directory belongs to a manager with another kind of log. Cause: `--engine etcd` was left out or added.
  // Remedy: Start the manager with the options of its first start.
  'ENGINE_DIFFERS',
  // The secret or its value is removed, but the log still holds the value. Cause: The disk is full, or the database
  // has failed. Remedy: Free disk space, or repair the database. The manager tries again by itself.
  'ERASING_DELAYED',
  // The external CA does not belong to this cluster. Cause: The cluster holds its root key itself, or has a different
  // root. Remedy: Leave the option out, or name the CA that holds the key of the cluster's root.
  'EXTERNAL_CA_DIFFERS',
  // The cluster does not have the key of its root. Cause: `--external-ca`, `--hsm-library` or `--root-key-file` was left out. Remedy: Say where the key is, or use `--issue-from intermediate`.
  'EXTERNAL_CA_NEEDED',
  // The cluster cannot issue identities for tasks. Cause: The cluster has no trust domain, or no issuer for JWTs.
  // Remedy: Give a manager the options `trustDomain` and `issuer`.
  'IDENTITY_NOT_CONFIGURED',
  // A node has asked for an identity that it may not have. Cause: The service or the audience is not granted to the
  // node's zone, or the task was just removed. Remedy: For a service, run `leastwise identity grant`.
  'IDENTITY_NOT_GRANTED',
  // A worker has asked too often for one JWT or certificate. Cause: The keys were rotated many times, or the worker is
  // faulty. Remedy: Nothing. The worker asks again.
  'IDENTITY_TOO_OFTEN',
  // The container engine cannot pull the image. Cause: The name is wrong, or the registry is unreachable or requires a
  // login. Remedy: Correct the name, or give the worker `--registry-auth`.
  'IMAGE_UNAVAILABLE',
  // Standard input, a request or an answer is over its limit. Remedy: Send less.
  'INPUT_TOO_LARGE',
  // This manager has no intermediate CA yet, and so cannot issue certificates. Cause: No manager with the root key was
  // running to sign the intermediate. Remedy: Start a manager that has the root key. Requests wait until then.
  'INTERMEDIATE_MISSING',
  // An internal error occurred. The answer gives no details. Remedy: Look at the output of the manager, and report the
  // bug.
  'INTERNAL',
  // The data directory is damaged, or a later release wrote it. Cause: A fault of the disk, or this machine was downgraded to an older release. Remedy: Restore a backup, or use the later release.
  'JOURNAL_UNREADABLE',
  // The worker has no JWT that it may send. Cause: The JWT file cannot be read, the function that provides the JWT
  // fails, the JWT is too large or for another audience, or tasks could read the file. Remedy: Follow the message.
  'JOIN_JWT_UNUSABLE',
  // A join rule of this name exists. Cause: The existing rule has another issuer, other claims or another zone. Remedy:
  // Remove the existing rule, or choose another name.
  'JOIN_RULE_EXISTS',
  // The identity in the data directory does not fit the join rule. Cause: A permanent node of another zone has used the
  // directory, or another process of `multiProcess` has joined in another way. Remedy: Use an empty directory, or start
  // the node with the options of that identity.
  'JOIN_RULE_MISMATCH',
  // No join rule has this name. Remedy: Look at `join-rule ls`.
  'JOIN_RULE_UNKNOWN',
  // The manager is locked. Cause: It was restarted with autolock on. Remedy: Run `leastwise unlock`.
  'LOCKED',
  // No manager runs with this data directory, or the program has closed the manager. Cause: The manager was not
  // started, or `--data` is wrong. At a URL, the proxy may not reach the server. Remedy: Start the manager, or correct
  // `--data`.
  'MANAGER_NOT_RUNNING',
  // A manager of the cluster runs a release that cannot read this change. Remedy: Update the manager that the message
  // names, or remove it.
  'MANAGER_TOO_OLD',
  // The server at this address is not a manager of the operator's cluster. Cause: The address is wrong, the identity
  // belongs to another cluster, or another server impersonates the manager. Remedy: Check the address. If the address
  // is right, check the network for an attacker.
  'MANAGER_UNTRUSTED',
  // This manager was made a worker. Remedy: Remove the node with `node rm`, erase its data directory, and let it join
  // again.
  'NODE_DEMOTED',
  // The node has 50,000 tasks, or would read more than 500 granted secrets. Cause: A program starts tasks and never
  // removes them. Remedy: Remove some tasks, or choose another node. Give `secrets.env` a longer prefix.
  'NODE_FULL',
  // The program has closed the node. Remedy: Open the node again.
  'NODE_CLOSED',
  // `leastwise run` cannot start its program. Cause: The file is missing or not executable, or a variable is too large.
  // Remedy: Check the path after `--`. Give a large secret as a file.
  'PROGRAM_NOT_STARTED',
  // A manager cannot remove itself. Remedy: Run the command on another manager, or stop the manager that you want to
  // remove.
  'NODE_IS_THIS_MANAGER',
  // The node of the task was offline for longer than the caller's time limit. Remedy: Remove the task, which may still
  // run there, then create it again.
  'NODE_LOST',
  // No worker can take the task. Cause: The zone has no workers, or they are offline, drained or full, or lack the task's function. Remedy: Look at the list of nodes, or let a worker join.
  'NO_NODE_READY',
  // No node, secret or task has this name or id, or the id prefix matches several. Remedy: List the nodes, secrets or
  // tasks, and give a longer id prefix.
  'NOT_FOUND',
  // The operator lacks the right for this call. Cause: The operator is read-only, or the call reaches outside its zone.
  // Remedy: Stay in the zone, or ask an operator with all rights.
  'NOT_ALLOWED',
  // Autolock is off, or the manager is unlocked already. Remedy: Nothing.
  'NOT_LOCKED',
  // The file is not a valid operator identity. Cause: The file lacks the output of `operator issue`, is readable by
  // other users, or has expired. Remedy: Do what the message says. `operator request` creates a new identity file.
  'OPERATOR_IDENTITY_UNFIT',
  // The manager ended the connection, or allows this command only on its own machine. Cause: The identity belongs to another cluster or an old root, or `backup` was run from another machine. Remedy: Get a new identity, or run the command on the machine of the manager.
  'OPERATOR_REFUSED',
  // The service ended the connection before it answered. Cause: The service does not admit this node. Remedy: Look at
  // the event `peer-refused` on the service's node.
  'PEER_HUNG_UP',
  // The service does not admit the caller. Cause: Its function `admit` did not return `true`. Remedy: Let `admit` return `true`, and not a promise.
  'PEER_NOT_ADMITTED',
  // Another node answers at this address. Cause: The address is wrong, or now belongs to another machine. Remedy:
  // Compare the address and the id of the node.
  'PEER_WRONG_NODE',
  // A node of another zone or role answers at this address. Remedy: Compare the request with the node at that address.
  'PEER_WRONG_ZONE',
  // The body of a request could not be compared with its proof. Cause: A parser has already read the body, the body is
  // too large, or the connection ended. Remedy: Call `http.peerOf` before the parser, or pass `body` or `maxBodyBytes`.
  'PROOF_BODY_UNCHECKED',
  // `http.peerOf` cannot check the proof of a `Request` now. Cause: The manager or node is closed, cannot read its log, has an
  // outdated eviction list or does not know the manager's time. Remedy: Answer with
  // HTTP 503, so that the caller tries again with a new proof. The error's `cause` has the details.
  'PROOF_CHECK_UNAVAILABLE',
  // The proof of a request is not valid at this time. Cause: The proof is older than a minute (15 minutes for a request
  // with a body), or was made before the verifier started, or the clocks differ. Remedy: Make the proof right before the request.
  'PROOF_EXPIRED',
  // The signature of the request's proof does not match the key of the certificate. Remedy: Send the header as
  // `http.headers` gave it.
  'PROOF_FORGED',
  // The header `DPoP` is not the proof of a node. Cause: The header was truncated, sent twice, or made by other
  // software. Remedy: Send the header once, as `http.headers` gave it.
  'PROOF_MALFORMED',
  // The proof is for another origin, path, query, method or body. Cause: The option `origin` is not the public one, or a proxy rewrites requests. Remedy: Read the reason that `onRefused` gets.
  'PROOF_MISMATCH',
  // The request has no proof. Cause: The caller is not a node, or a proxy removes the header `DPoP`. Remedy: Send it with `http.fetch` or `http.headers`.
  'PROOF_MISSING',
  // The proof may have been used already. Cause: A client or a proxy has repeated the request. Remedy: Make a new proof for each attempt.
  'PROOF_REPLAYED',
  // The node cannot verify the time of a proof. Cause: The node has not reached a manager since its start. Remedy: Make
  // sure that a manager is running, or open the node with `acceptStaleEvictions`.
  'PROOF_TIME_UNKNOWN',
  // The proof is longer than proxies allow for a header line. Cause: The path of the URL is very long. Remedy: Move
  // data to the query or the body.
  'PROOF_TOO_LARGE',
  // The file of receipts is not authentic, or does not continue the given hash. Cause: The file was changed or
  // truncated, the cluster has replaced its root, or the manager was restored. Remedy: Export the receipts again with
  // `secret receipts --json`, or name the old root with `--root`. After a restore, give a hash from before the backup.
  'RECEIPTS_ALTERED',
  // The export is authentic, but begins after the end of the earlier one. Cause: The manager has dropped the audit
  // records or receipts between them, or one of them is masked for this zone's operator. Remedy: A bare hash cannot
  // tell this from a change, so check with `LAST:HASH`. Then keep the new hash. If `leastwise audit` shows `***` in
  // those records, change that secret. Otherwise find out what has written so many, and export more often.
  'RECORDS_DROPPED',
  // Replicas without a disk do not have this feature. Remedy: Do not use the feature, or run the manager in a
  // directory.
  'REPLICAS_UNSUPPORTED',
  // A running replica would stop if the old unlock key were retired. Cause: The new key is not the replica's first key,
  // or the replica was killed in the last few seconds. Remedy: Start each replica with `unlockKey: [next, old]`, then
  // try again.
  'REPLICA_LACKS_KEY',
  // A restore into the directory was interrupted. Remedy: Repeat the restore. To begin anew instead, use an empty
  // directory.
  'RESTORE_UNFINISHED',
  // The operation needs the root key, which this manager does not have. Cause: An external CA, an HSM or another
  // manager has the key. Or the HSM token lacks the key of this cluster's root. Remedy: Run the operation where the key
  // is.
  'ROOT_KEY_OUTSIDE',
  // The log has a root that no trusted root has signed. Cause: Someone without the root key has written to the log.
  // Remedy: Find out who can write to the log, and restore a backup.
  'ROOT_NOT_VOUCHED',
  // The rotation of the secret has stopped. Both values are valid. Cause: The node of a task is offline, its program was not notified, or the command at the source failed. Remedy: Do what the message says, then run `secret rotate` with `--continue` or `--back`.
  'ROTATION_STOPPED',
  // An earlier rotation of the secret has not ended. Remedy: Run `secret rotate` with `--continue` or `--back`.
  'ROTATION_UNFINISHED',
  // The secret is sealed. Cause: A plain value was given for it, or a node without a reader key was to get it. Remedy:
  // Change the value with `secret seal`, and give the node a reader key.
  'SECRET_SEALED',
  // A service with this name exists, and has another definition. Remedy: Use `service update`, or add `--replace`.
  'SERVICE_EXISTS',
  // A new copy of the service has failed during an update. The copies return to the former version. Cause: The tasks of
  // the new definition fail or are unhealthy, or the nodes refuse these tasks. Remedy: Read `service inspect`. Then
  // change the service again, or run `service restart` or `service rollback`.
  'SERVICE_UPDATE_STOPPED',
  // The path of the data directory is too long for a socket. Remedy: Use a shorter path.
  'SOCKET_PATH_TOO_LONG',
  // A source of secrets outside the cluster gave no value. The message says why. Cause: The source does not answer or
  // is sealed, or another service has the source's address. Or Vault's mount is of version 1, the field is not a
  // string, or the manager was started without the source. Remedy: Look at this source. Tasks keep their values.
  'SOURCE_FAILED',
  // The manager has not opened its state yet. Remedy: Try again in a moment.
  'STARTING',
  // A snapshot cannot store one of your application's states, so the log keeps that state's events. At 256 MiB, it
  // refuses further ones. A manager reports it as a process warning and as `background-failed`. Cause: `evolve` has
  // put a value into the state that is not plain data, such as `NaN` or an instance of a class. Remedy: Commit an event
  // that removes the value. Or raise `version`, and let `migrate` and `evolve` return plain data.
  'STATE_NOT_KEPT',
  // Your application's states in a manager, or the state of a journal, would take more than 256 MiB, or more heap than
  // the process has. Cause: No event removes data from a state. Or a state holds a value that is not plain data, such as
  // an instance of a class, so the log keeps all its events. Remedy: If the message names such a value, raise `version`,
  // and let `migrate` and `evolve` return plain data. If it names the heap, give Node a larger one. Otherwise commit
  // events that remove data, because only those are accepted.
  'STATE_TOO_LARGE',
  // A higher version of your decider has written this state. Cause: An upgrade is under way, or the program was
  // downgraded. Remedy: Update this program, or use a manager that runs the new version.
  'STATE_TOO_NEW',
  // `evolve` or `migrate` fails on the stored data. `cause` has the error. Cause: The decider was changed, or [an older
  // release](../operations/upgrades.md) stored an event that it cannot apply. Remedy: Correct
  // the function, or [give `recover`](../guides/journals.md#change-the-shape-of-the-state).
  'STATE_UNREADABLE',
  // The command or files of the task are wrong, or the task has ended. Cause: The command is missing, or two files have the same name. Remedy: Do what the message says.
  'TASK_INVALID',
  // A different task has this key. Remedy: Use a new key, or remove that task.
  'TASK_KEY_IN_USE',
  // A rotation would drop keys that tasks may still use. Cause: Identity files that were issued before the last
  // rotation may not have expired yet. Remedy: Wait until the time in the message, or add `--force`.
  'TASK_KEYS_IN_USE',
  // The cluster has no keys for the identities of tasks at the moment. Cause: A manager was removed, and can still read
  // the log. Remedy: Try again in a moment.
  'TASK_KEYS_WITHDRAWN',
  // The operators have not signed the task, or have not allowed its secrets. The message says why. Cause: The task is
  // not signed, the task differs from the signed definition, or the metadata has expired. Or it is signed for another
  // zone, or with `--secret` in place of `--sealed`. Remedy: Check and run the command line in the message, or run
  // `leastwise trust renew`. See [content trust](../../manager/docs/guides/signed-work.md).
  'TASK_UNTRUSTED',
  // The managers do not accept the identity of this node, and the node could not join anew. Cause: The node's disk or
  // the cluster was restored from an older copy, or a copy of the node has renewed the certificate. Remedy: Approve the
  // node if `leastwise node waiting` lists it. Otherwise start it with a new join token. It then gets a new id.
  'IDENTITY_LOST',
  // The node has not joined yet, and has no join token. Remedy: Pass a token with `--token-file FILE`.
  'TOKEN_NEEDED',
  // The join token and the identity in the data directory belong to different clusters. Cause: The cluster was created
  // again, or the node has missed a rotation of the root. Remedy: Use an empty data directory to join with the token.
  'TOKEN_OF_ANOTHER_CLUSTER',
  // The manager has 64 intermediate certificates that have not expired. Cause: The manager's unlock key was changed
  // many times within a week. Remedy: Wait until one has expired.
  'TOO_MANY_INTERMEDIATES',
  // The cluster has 64 managers. Remedy: Remove one.
  'TOO_MANY_MANAGERS',
  // A client has too many waiting calls at once. Cause: The client connects by address, and waits for many tasks one by
  // one. Remedy: Read `task-ended` from `events()`.
  'TOO_MANY_WAITS',
  // The cluster has a SPIFFE trust domain that differs from the given one. Cause: A typing error. The trust domain can
  // be set only once. Remedy: Leave the option out, or give the cluster's trust domain.
  'TRUST_DOMAIN_DIFFERS',
  // This operating system or runtime does not support the operation. Cause: A task starts a program on Windows, or the
  // runtime lacks or forbids a part of Node. Remedy: The message names the limit; use Node on Linux.
  'UNSUPPORTED_SYSTEM',
  // The command line is wrong. Cause: An option is missing or unknown. Or the token file or identity file of a source
  // is missing, or every user can read it. Remedy: Run `leastwise help COMMAND`.
  'USAGE',
] as const

/** The error codes of this package. Errors of the underlying packages keep their own codes. */
export type ClusterErrorCode = (typeof CLUSTER_ERROR_CODES)[number]

/** An error of this package. Check `code`, not the message. The message holds no token, key or secret. */
export class ClusterError extends Error {
  static {
    recognizeCopiesOf(ClusterError, 'ClusterError')
  }

  override readonly name = 'ClusterError'
  readonly code: ClusterErrorCode

  constructor(code: ClusterErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/**
 * Returns the fields of an error that are safe to send to another process: the code and message of a coded error, or
 * else `INTERNAL`.
 */
export function toPublicError(error: unknown): { readonly code: string; readonly message: string } {
  const code = errorCodeOf(error)
  if (
    isError(error) &&
    code !== null &&
    // Errors of Node.js are excluded, because errors about invalid arguments quote those arguments, which may be
    // secrets.
    !code.startsWith('ERR_') &&
    /^[A-Z][A-Z0-9]*_?[A-Z0-9_]*$/.test(code) &&
    error.name.endsWith('Error')
  ) {
    return { code, message: error.message }
  }
  return { code: 'INTERNAL', message: 'the manager failed; its own output says why' }
}

export { asError, errorCodeOf }
