import type { Json } from './json/json.ts'
import type { PublicKey } from './ports.ts'

/** The keys that may sign a role's metadata, and how many of them must sign (`threshold`). */
export interface Signers {
  /** The keys by their ids. Keys of unsupported types are left out, so their signatures do not count. */
  readonly keys: ReadonlyMap<string, PublicKey>
  readonly threshold: number
}

/** The version, length and digest that one metadata file records for another. A field that it omits is `null`. */
export interface FileFacts {
  readonly version: number | null
  readonly length: number | null
  /** The SHA-256 digest of the file, in lower-case hex. */
  readonly sha256: string | null
}

/** The fields that every metadata file has. */
export interface Metadata {
  readonly version: number
  /** When the file expires, in epoch milliseconds. */
  readonly expires: number
  /** The exact bytes that the signatures cover. */
  readonly signed: Uint8Array
  readonly signatures: readonly { readonly keyId: string; readonly bytes: Uint8Array }[]
}

export interface Root extends Metadata {
  readonly roles: Readonly<Record<'root' | 'timestamp' | 'snapshot' | 'targets', Signers>>
  /** Whether the names of the metadata files include their versions (TUF's consistent snapshots). */
  readonly consistent: boolean
  /** For a Notary collection, the image name in the certificate of its root key. */
  readonly collection?: string
}

export interface Timestamp extends Metadata {
  readonly snapshot: FileFacts
}

export interface Snapshot extends Metadata {
  /** The version, length and digest of each role's file, by the name of the role. */
  readonly files: ReadonlyMap<string, FileFacts>
}

/** An item that a role has signed, such as an image or the description of a command (a "target" in TUF). */
export interface Target {
  readonly length: number
  /** The SHA-256 digest of the item, in lower-case hex. For an image, the digest of its manifest. */
  readonly sha256: string
  /** Additional data that the signer has attached to the item (TUF's field `custom`), or `null`. */
  readonly custom: Json
}

/** An entry by which one role allows another role to sign the targets with certain names. */
export interface Delegation {
  readonly role: string
  readonly signers: Signers
  /** Whether the delegated role may sign a target with this name. */
  readonly covers: (name: string) => boolean
  /** Whether the search stops at this delegation for a name that it covers. Later delegations are then not asked. */
  readonly terminating: boolean
  /** Whether its targets take priority over those of the delegating role, as `targets/releases` does in Docker. */
  readonly overrides?: boolean
}

export interface Targets extends Metadata {
  readonly targets: ReadonlyMap<string, Target>
  readonly delegations: readonly Delegation[]
}

/** Parses and names the metadata files of one format: TUF or Docker Notary. */
export interface Dialect {
  readonly readRoot: (bytes: Uint8Array) => Root
  readonly readTimestamp: (bytes: Uint8Array) => Timestamp
  readonly readSnapshot: (bytes: Uint8Array) => Snapshot
  readonly readTargets: (bytes: Uint8Array, role: string) => Targets
  /** Returns the name of a role's file at the source. With the version `null`, it is the name of the newest file. */
  readonly fileName: (role: string, version: number | null) => string
  /** Whether a snapshot must list every role that an earlier snapshot has listed. */
  readonly keepsRoles: boolean
}
