import type {
  AuthorityRoot,
  Certificate,
  CfsslUrl,
  ExternalAuthority,
  RequestAuthenticator,
  Signer,
  SigningAuthority,
} from '@leastwise/identity'
import type { ClientIdentity } from '@leastwise/identity/node'

/** Whoever has the key of the root when the log has none. */
export interface RootSigner {
  readonly kind: 'external-ca' | 'file' | 'hsm'
  /** The key of a root. */
  readonly signer?: (root: Certificate) => Promise<Signer>
  /** Makes a key for a new root and keeps it. */
  readonly createSigner?: () => Promise<Pick<NewRoot, 'discard' | 'signer'>>
  /** Signs under a root, without giving its key. */
  readonly ca?: (root: Certificate) => ExternalAuthority
}

/** A root signer whose keys sign whatever this manager wants to have signed. */
export type LocalRootSigner = AsyncDisposable & RootSigner & Required<Pick<RootSigner, 'createSigner' | 'signer'>>

/** Where the key of the root is, or that of the next one, when the log has it not. */
export interface KeyOutside {
  /** Null without an external CA. */
  readonly externalCa: ExternalCaSettings | null
  /** Null without a token or a file of keys. */
  readonly rootSigner: LocalRootSigner | null
}

/** How a manager reaches an external CA. Give this at each start. */
export interface ExternalRootOptions {
  /** Endpoints of cfssl that sign, such as `https://ca.example:8888/api/v1/cfssl/sign`. */
  readonly urls: readonly string[]
  /** PEM of the root that a new cluster is founded on. */
  readonly root?: string | undefined
  /** PEM of the roots for the servers' own certificates, if the cluster's root has not issued these. */
  readonly serverRoots?: string | undefined
  /** The client certificate and its key; those of this manager unless given. */
  readonly client?: ClientIdentity | undefined
  /** Authenticates requests for endpoints that want this. */
  readonly authenticator?: RequestAuthenticator | undefined
  /** The CA has the key of the next root, not of the present one. A root rotation moves to it. */
  readonly forNextRoot?: boolean | undefined
}

export interface ExternalCaSettings extends Omit<ExternalRootOptions, 'urls'> {
  readonly urls: readonly CfsslUrl[]
}

/** A root to found a cluster on, or to rotate to, with its key. */
export interface NewRoot {
  readonly root: AuthorityRoot
  readonly signer: Signer
  /** Takes back what was made for it elsewhere, when nothing came of it. */
  readonly discard: () => Promise<void>
}

/** What a cluster is founded on. */
export interface FoundingAuthority extends Pick<NewRoot, 'discard' | 'root'> {
  readonly signing: SigningAuthority
}
