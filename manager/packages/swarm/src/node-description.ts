/** The role of a node. A `worker` runs tasks, and a `manager` assigns them. */
export type NodeRole = 'manager' | 'worker'

/** Whether a node may get new tasks. */
export type Availability = 'active' | 'drain' | 'pause'

/**
 * A plugin that a Docker engine reports. Docker's scheduler requires some plugins: `Network`/`host`, `Volume`/`local`,
 * `Log`/`json-file`.
 */
export interface NodePlugin {
  readonly type: string
  readonly name: string
}

/**
 * A node's trusted roots and the issuer of its certificate, as the node reports them. The report is not verified, so
 * trust only the certificate that the node presents.
 */
export interface NodeTlsInfo {
  /** The node's trusted root certificates, in PEM. */
  readonly trustRoot: Uint8Array
  /** The issuer's name in DER, exactly as in the root certificate. */
  readonly issuerSubject: Uint8Array
  /** The issuer's public key, as SubjectPublicKeyInfo in DER. */
  readonly issuerPublicKey: Uint8Array
}

/** The description that a node sends when it registers. None of its fields is verified. */
export interface NodeDescription {
  readonly hostname: string
  readonly architecture: string
  readonly os: string
  readonly nanoCpus: number
  readonly memoryBytes: number
  readonly engineVersion: string
  readonly labels: Readonly<Record<string, string>>
  readonly plugins: readonly NodePlugin[]
  readonly tls: NodeTlsInfo | null
}
