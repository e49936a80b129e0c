import type { Node } from 'leastwise'

/** Every value of a secret contains this string, so one search finds any of them. */
export const MARK = 's3cr3t'

export const SECRETS = ['db', 'api'] as const
export type SecretName = (typeof SECRETS)[number]

export const MACHINES = ['a', 'b', 'c'] as const
export type Machine = (typeof MACHINES)[number]

export const ZONES = { a: 'shop', b: 'shop', c: 'web' } as const satisfies Record<Machine, string>
export type Zone = (typeof ZONES)[Machine]

export interface ModelSecret {
  /** The value that tasks get. */
  current: string
  /** The value that a rollback gives; null if it has to be refused. */
  former: string | null
  /** An unfinished rotation, with the value from before it. */
  rotation: { readonly from: string; isBack: boolean } | null
  /**
   * The version that the last restore has brought back, or a later version that was made while the secret had no
   * readers. While that version is current, nodes may keep a lost value.
   */
  restoredVersion?: number
}

export interface ModelGrant {
  readonly name: SecretName
  readonly nodeId: string
  /** The opened node that watches the secret; null if the node was closed. */
  readonly node: Node | null
  isRevoked: boolean
  /** Set if a restore has lost the grant. The node has `kept` its value, unless a delivery or an end was `under way`. */
  lost?: 'kept' | 'under way'
  /** The last value of the watch, or the code of its error. */
  watched: string | null
}

export interface TaskEnd {
  readonly state: string
  readonly exitCode: number | null
  readonly message: string
}

export interface ModelTask {
  readonly id: string
  readonly nodeId: string
  readonly secrets: readonly SecretName[]
  isRemoved: boolean
  /** Its node was closed or evicted before the manager showed an end. */
  fate: 'evicted' | 'node-closed' | null
  /** It was removed while its node was closed, and had not begun. */
  mustNotBegin: boolean
  /** The first end that the manager has shown. */
  end: TaskEnd | null
  /** The end that a restore has lost. The manager must learn the same end from the node again. */
  lostEnd?: TaskEnd | null
}

export interface CopySpec {
  readonly service: string
  /** Tells the definitions of a service apart. */
  readonly version: number
  readonly zone: Zone
  readonly secrets: readonly SecretName[]
}

export interface ModelService {
  readonly replicas: number
  readonly spec: CopySpec
  readonly restartOnSecretChange: boolean
  /** The highest number of copies, and all secrets, that any of its definitions had. */
  readonly mostReplicas: number
  readonly secretsEver: readonly SecretName[]
  hasCrashed: boolean
}

/** A backup of the manager, with the model at that time. */
export interface ModelBackup {
  readonly copied: Pick<Model, 'drained' | 'entries' | 'identityZones' | 'secrets' | 'services' | 'tokens'>
  readonly restore: () => Promise<void>
  readonly nodeIds: readonly string[]
  /** The length of `evicted`. */
  readonly evictions: number
  readonly taskIds: readonly string[]
  /** The grants that were valid. */
  readonly grants: readonly ModelGrant[]
}

/** What the host was told. The system has to agree with it. */
export interface Model {
  readonly entries: string[]
  readonly secrets: Map<SecretName, ModelSecret>
  grants: readonly ModelGrant[]
  /** The zones to which the identity is granted, and the opened nodes that have got it. */
  readonly identityZones: Set<Zone>
  readonly identityUsers: { readonly node: Node; readonly zone: Zone; readonly options: { readonly cert: string } }[]
  readonly tasks: ModelTask[]
  readonly services: Map<string, ModelService>
  /** The ids of the drained nodes. */
  readonly drained: Set<string>
  /** By id, whether the token is revoked. Null if a reported removal revokes it at some time. */
  readonly tokens: Map<string, boolean | null>
  readonly evicted: string[]
  /** Numbers values and entries, so that no two are equal. */
  counter: number
  backup: ModelBackup | null
}

export const emptyModel = (): Model => ({
  entries: [],
  secrets: new Map(),
  grants: [],
  identityZones: new Set(),
  identityUsers: [],
  tasks: [],
  services: new Map(),
  drained: new Set(),
  tokens: new Map(),
  evicted: [],
  counter: 0,
  backup: null,
})

export function newValue(model: Model): string {
  model.counter += 1
  return `${model.counter}/${MARK}=`
}

/** The ids of the nodes to which a secret is granted. */
export const granteesOf = ({ grants, evicted }: Model, name: string): readonly string[] =>
  grants
    .flatMap((one) => (one.name === name && !one.isRevoked && !evicted.includes(one.nodeId) ? one.nodeId : []))
    .sort()
