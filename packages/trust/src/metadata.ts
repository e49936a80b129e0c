import type { Json } from './json/json.ts'
import type { PublicKey } from './ports.ts'

/** Who may sign a role: so many of these keys. */
export interface Signers {
  /** By the id that signatures name. Keys of kinds that are not known are left out, and so count for nothing. */
  readonly keys: ReadonlyMap<string, PublicKey>
  readonly threshold: number
}

/** What one file says of another one. */
export interface FileFacts {
  readonly version: number | null
  readonly length: number | null
  /** Lower-case hex. */
  readonly sha256: string | null
}

/** What every metadata file has. */
export interface Metadata {
  readonly version: number
  /** The end of its validity, in ms since 1970. */
  readonly expires: number
  /** What was signed, exactly. */
  readonly signed: Uint8Array
  readonly signatures: readonly { readonly keyId: string; readonly bytes: Uint8Array }[]
}

export interface Root extends Metadata {
  readonly roles: Readonly<Record<'root' | 'timestamp' | 'snapshot' | 'targets', Signers>>
  /** Whether the names of files carry their version. */
  readonly consistent: boolean
  /** Of a Notary collection: the image name in the certificate of its root key. */
  readonly collection?: string
}

export interface Timestamp extends Metadata {
  readonly snapshot: FileFacts
}

export interface Snapshot extends Metadata {
  /** By role, without the ending of a file name. */
  readonly files: ReadonlyMap<string, FileFacts>
}

/** Something that a role has signed. */
export interface Target {
  readonly length: number
  /** SHA-256 in lower-case hex. For an image, the digest of its manifest. */
  readonly sha256: string
  /** What the signer adds to it. */
  readonly custom: Json
}

/** A part of the names that a role leaves to another one. */
export interface Delegation {
  readonly role: string
  readonly signers: Signers
  /** Whether the name of a target belongs to that part. */
  readonly covers: (name: string) => boolean
  /** Whether the search stops at this delegation for a name that it covers. Later delegations are then not asked. */
  readonly terminating: boolean
  /** Whether its targets come before those of the role that delegates, as Docker has it for `targets/releases`. */
  readonly overrides?: boolean
}

export interface Targets extends Metadata {
  readonly targets: ReadonlyMap<string, Target>
  readonly delegations: readonly Delegation[]
}

/** How metadata is written and named. */
export interface Dialect {
  readonly readRoot: (bytes: Uint8Array) => Root
  readonly readTimestamp: (bytes: Uint8Array) => Timestamp
  readonly readSnapshot: (bytes: Uint8Array) => Snapshot
  readonly readTargets: (bytes: Uint8Array, role: string) => Targets
  /** The name of a role's file at the source; `version` is `null` for the newest. */
  readonly fileName: (role: string, version: number | null) => string
  /** Whether a snapshot names every role that an earlier one named. */
  readonly keepsRoles: boolean
}
