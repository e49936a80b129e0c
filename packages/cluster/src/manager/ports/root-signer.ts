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

/** The holder of the root key when that key is not in the log. */
export interface RootSigner {
  readonly kind: 'external-ca' | 'file' | 'hsm'
  /** Returns a signer with the key of a root. */
  readonly signer?: (root: Certificate) => Promise<Signer>
  /** Creates and stores a key for a new root. */
  readonly createSigner?: () => Promise<Pick<NewRoot, 'discard' | 'signer'>>
  /** Returns a CA that signs under a root and does not expose its key. */
  readonly ca?: (root: Certificate) => ExternalAuthority
}

/** A root signer whose keys sign any data that this manager gives them. */
export type LocalRootSigner = AsyncDisposable & RootSigner & Required<Pick<RootSigner, 'createSigner' | 'signer'>>

/** Where the key of the current or the next root is, when it is not in the log. */
export interface KeyOutside {
  /** Null if there is no external CA. */
  readonly externalCa: ExternalCaSettings | null
  /** Null if there is neither a hardware token nor a file of keys. */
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
  /** The client certificate and its key. The default is this manager's identity. */
  readonly client?: ClientIdentity | undefined
  /** Authenticates requests to endpoints that require authentication. */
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
  /** Removes what was created for this root outside the log. Call it if the root is not used after all. */
  readonly discard: () => Promise<void>
}

/** The root and the signing authority that a cluster is founded on. */
export interface FoundingAuthority extends Pick<NewRoot, 'discard' | 'root'> {
  readonly signing: SigningAuthority
}
