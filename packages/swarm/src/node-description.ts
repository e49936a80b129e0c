/** `worker` runs tasks; `manager` decides which. */
export type NodeRole = 'manager' | 'worker'

/** Whether new tasks may come to a node. */
export type Availability = 'active' | 'drain' | 'pause'

/**
 * A plugin that an engine reports; real schedulers ask for some (`Network`/`host`, `Volume`/`local`,
 * `Log`/`json-file`).
 */
export interface NodePlugin {
  readonly type: string
  readonly name: string
}

/**
 * A node's trust root and the issuer of its certificate, as the node claims them. Trust only the certificate that it
 * presents.
 */
export interface NodeTlsInfo {
  /** PEM. */
  readonly trustRoot: Uint8Array
  /** DER of the issuer's name, exactly as in the root. */
  readonly issuerSubject: Uint8Array
  /** SubjectPublicKeyInfo, DER. */
  readonly issuerPublicKey: Uint8Array
}

/** What a node reports about itself when it registers. None of it is verified. */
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
