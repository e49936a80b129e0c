// The public types of `createPublisher` and `openPublisher`.

import type { KeyWrapper, Signer } from '@leastwise/identity/ports.ts'
import type { Policy } from '../../admit/policy.ts'
import type { ZoneFacts } from '../../sealed/sealed-targets.ts'
import type { DraftFacts, RoleFacts } from '../publications/edition.ts'
import type { PublicationExchange } from '../publications/exchange.ts'
import type { Credentials } from '../sources/fetch-as.ts'
import type { ListedWork, SignableWork } from './work-to-sign.ts'

/** Options of {@link createPublisher} and {@link openPublisher}. */
export interface PublisherOptions {
  /**
   * The operator's directory for the repository. Its folder `public` is for publication, and `keys` must stay with this
   * operator. A change that needs the signatures of other operators waits in `draft`: give them that folder and
   * `public`.
   */
  readonly directory: string
  /** The key wrapper that encrypts the private signing keys, for example with a passphrase or a KMS. */
  readonly wrapper: KeyWrapper
  /** Additional signing keys that are stored outside the directory, such as in an HSM. */
  readonly signers?: readonly Signer[]
  /** The logins for the registries of images that are signed by name. Each needs its `host`. */
  readonly credentials?: Credentials | readonly Credentials[]
  /**
   * How long the next publications are valid, from one minute to 366 days. The default is 14 days. A source can hide a
   * newer publication from nodes for this long. The value is published, and stays until another one is given.
   */
  readonly freshMs?: number
  /**
   * The manager that carries the publication, from `openManager` or `connectManager`. Each call that signs or seals then
   * fails with `PUBLICATION_BEHIND` if the directory lacks a change of another operator, and sends its publication.
   * Without this option, a stale directory can bring back withdrawn work, and seal a value for a removed reader key. So
   * call `compare` with your server's files before you send it any, and send what `publicFiles` returns.
   */
  readonly manager?: {
    readonly syncPublication: (publisher: PublicationExchange) => Promise<{ readonly warnings: readonly string[] }>
  }
  /** Returns the current time in epoch milliseconds. Default: the system clock. */
  readonly now?: () => number
  /**
   * Receives warnings. After each publication, it gets the `warnings` of the status. It also gets a warning for new
   * work that the policy does not accept or that names an unknown zone or sealed secret, for a replaced signature or
   * digest, and for the work that `rotate` signs with a new key.
   *
   * Without this option, only an expired role, a problematic role name and a problematic policy are reported, as process
   * warnings.
   */
  readonly onWarning?: (message: string) => void
}

/** The keys of a role, and how many of them must sign. */
export interface RoleKeys {
  /** The public keys, in PEM. By default, one new key is generated for this operator. */
  readonly keys?: readonly string[]
  /** How many of the keys must sign. Default: all of them. */
  readonly threshold?: number
}

/** The result of {@link Publisher.status}: the state of a repository's roles, and any change that is waiting. */
export interface PublisherStatus {
  /** The SHA-256 digest (hex) of `root.json`. A node can pass it to `createTrust` to start trusting the repository. */
  readonly root: string
  readonly roles: readonly RoleFacts[]
  /** The change that is waiting for more signatures, or `null`. */
  readonly draft: DraftFacts | null
  /** The zones with sealed secrets. Absent if there are none. */
  readonly zones?: readonly ZoneFacts[]
  /**
   * Problems that make nodes refuse work now or within 30 days, such as a role that expires. Absent if there are none.
   */
  readonly warnings?: readonly string[]
}

/**
 * Signs work and publishes it, in the format of The Update Framework (TUF). The publishers of one machine take turns
 * to change a directory, with the socket `keys/publisher.sock`. Only one may use it at a time across machines, on a
 * file system without Unix sockets, or on macOS if its path has more than 83 bytes.
 *
 * A method that changes the repository resolves with `null` when the change is published. If more operators must sign,
 * it resolves with the draft that waits for them. No other change is possible until that draft is published or
 * discarded.
 *
 * Each change is verified as a node would verify it. If the role `root` or `targets` has expired, every change except
 * its renewal is refused with `METADATA_EXPIRED`.
 *
 * A role can have the keys of several operators:
 * `publisher.delegate('build', ['nightly-*'], { keys: [alice, bob, carol], threshold: 2 })`. A change by one of them
 * then stays a draft until enough others have called `countersign`. The last signature publishes it, if that operator
 * also has the key for the snapshot and the timestamp. Operators share the folder `draft`, but never `keys`.
 * `createKey` generates a key for an operator. Pass keys in an HSM as the option `signers`.
 */
export interface Publisher {
  /**
   * Signs and publishes work under the given names. The value `null` revokes the work of that name. `role` is the role
   * that signs, by default `targets`.
   */
  readonly sign: (work: Readonly<Record<string, SignableWork | null>>, role?: string) => Promise<DraftFacts | null>
  /** Lists the published work of all roles, by name. The policy decides which of these signatures count. */
  readonly list: () => Promise<readonly ListedWork[]>
  /**
   * Sets the policy: which signatures work needs, and which managers the nodes trust. If `managers` is omitted, the
   * current list is kept. If it is `null`, nodes trust every manager that the CA has certified.
   */
  readonly setPolicy: (
    policy: Pick<Policy, 'rules'> & { readonly managers?: readonly string[] | null },
  ) => Promise<DraftFacts | null>
  /** Returns the published policy. */
  readonly policy: () => Promise<Policy>
  /**
   * Allows `role` to sign the work whose names match the patterns in `names`, and creates the role if it is new. In a
   * pattern, `*` matches any characters except a slash. An existing role keeps its keys, unless `keys` is given.
   */
  readonly delegate: (role: string, names: readonly string[], keys?: RoleKeys) => Promise<DraftFacts | null>
  /**
   * Replaces the keys of a role. If the role has several keys, the new ones must be given. The new keys sign all
   * current work of the role again. If the former keys have not signed the role's file, its list becomes empty.
   *
   * After a leak, revoke all work of the role and sign it anew, because a known name can have other content. Then
   * rotate `snapshot` and `timestamp`. The page "After a leak" has all steps.
   */
  readonly rotate: (role: string, keys?: RoleKeys) => Promise<DraftFacts | null>
  /** Extends the expiry of the published metadata: always of the snapshot and the timestamp, and also of `roles`. */
  readonly renew: (roles?: readonly string[]) => Promise<DraftFacts | null>
  /** Adds this operator's signatures to the waiting draft. `id` is the id that `status` shows with its changes. */
  readonly countersign: (id: string) => Promise<DraftFacts | null>
  /** Deletes the draft that is waiting for signatures. */
  readonly discard: () => Promise<void>
  readonly status: () => Promise<PublisherStatus>
  /** Generates a signing key for this operator. Returns the public key in PEM, which others can add to a role. */
  readonly createKey: () => Promise<string>
}
