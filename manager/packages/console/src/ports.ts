// The calls and fields of a manager that the pages read. A page cannot use a call or show a field that is not listed
// here. States and kinds are strings, because a manager of a later release may report new ones.

export type Labels = Readonly<Record<string, string>>

export interface Condition {
  readonly from?: string
  readonly kind: string
  readonly since: number
  readonly secret?: string
  readonly sealed?: boolean
  readonly version?: number
  readonly rule?: string
  readonly role?: string
  readonly expiresAt?: number
  readonly service?: string
  readonly taskId?: string
  readonly nodeId?: string
  readonly zone?: string
  readonly code?: string
  readonly reason?: string
}

export interface Warning {
  readonly kind: string
  readonly count: number
  readonly some: readonly string[]
  readonly at?: number
}

export interface Status {
  readonly state: string
  readonly clusterId: string
  readonly version?: string
  readonly conditions?: readonly Condition[]
  readonly cluster?: {
    readonly at: number
    readonly warnings: readonly Warning[]
    readonly rotation: { readonly phase: string; readonly converged: number; readonly affected: number } | null
    readonly tasks?: readonly { readonly state: string; readonly count: number }[]
  }
}

export interface Node {
  readonly id: string
  readonly role: string
  readonly state: string
  readonly host: string | null
  readonly version?: string
  readonly zone?: string
  readonly labels?: Labels
  readonly drained?: true
  readonly heardAt: number | null
  readonly notAfter: number | null
  readonly admittedAt: number
  readonly tokenId?: string
  readonly joinRule?: { readonly name: string; readonly subject: string }
  readonly removeAfterMs?: number
  readonly runs?: {
    readonly programs: boolean
    readonly containers: boolean
    readonly handlers: readonly string[]
    readonly maxTasks?: number
  }
}

export interface TheftStep {
  readonly kind: string
  readonly id: string
  readonly why: string
  readonly command: readonly string[]
}

export interface Secret {
  readonly name: string
  readonly labels: Labels
  readonly updatedAt: number
  readonly valueVersion: number
  readonly sealed?: true
  readonly users: readonly string[]
  readonly zones?: readonly string[] | undefined
  readonly services?: readonly string[] | undefined
  readonly grants?: readonly { readonly zone?: string; readonly nodeId?: string }[]
}

export interface SecretVersion {
  readonly valueVersion: number
  readonly state: string
  readonly createdAt: number
  readonly expiresAt?: number
  readonly granted: readonly string[]
  readonly held: readonly string[]
  readonly taken: readonly string[]
}

export interface Reader {
  readonly kind: string
  readonly why: string
  readonly id?: string
  readonly nodeId?: string
  readonly zone?: string
  readonly count?: number
}

/** What a task or a service runs. */
export interface Work {
  readonly command: readonly string[]
  readonly handler?: string
  readonly image?: string
  readonly secrets: readonly { readonly name: string }[]
}

export interface Task extends Work {
  readonly id: string
  readonly nodeId: string
  readonly host?: string
  readonly service?: string
  readonly state: string
  readonly nodeState?: string
  readonly exitCode: number | null
  readonly message: string
  readonly createdAt: number
  readonly zone?: string
  readonly timeoutMs?: number
  readonly startedAt?: number | null
  readonly endedAt?: number | null
}

export interface Service extends Work {
  readonly name: string
  readonly state: string
  readonly reason?: string
  readonly replicas: number
  readonly running: number
  readonly zone?: string
  readonly nodeId?: string
  readonly nodeLabels?: Labels
  readonly imageDigest?: string
  readonly volumeNodeIds?: readonly string[]
  readonly revision: number
  readonly updatedAt: number
}

export interface Token {
  readonly id: string
  readonly role: string
  readonly state: string
  readonly expiresAt: number | null
  readonly uses: number
  readonly maxUses: number | null
  readonly createdBy?: string
  readonly zone?: string
  readonly labels?: Labels
}

export interface JoinRule {
  readonly name: string
  readonly issuer: string
  readonly claims: Labels
  readonly zone?: string
  readonly labels?: Labels
  readonly nodes: number
  readonly maxNodes: number
  readonly warnings?: readonly string[]
  readonly operator?: true
  readonly readOnly?: boolean
  readonly publishOnly?: boolean
  readonly createdBy?: string
}

export interface Operator {
  readonly id: string
  readonly name: string
  readonly state: string
  readonly notAfter: number | null
  readonly zone?: string
  readonly readOnly?: boolean
  readonly ownZoneOnly?: boolean
  readonly publishOnly?: boolean
  readonly rule?: string
  readonly issuedBy?: readonly string[]
}

export interface AuditTarget {
  readonly kind: string
  readonly id?: string | undefined
  readonly name?: string | undefined
  readonly [detail: string]: number | string | undefined
}

export interface AuditRecord {
  readonly number: number
  readonly at: number
  readonly by: { readonly kind: string; readonly id?: string; readonly name?: string }
  readonly operation: string
  readonly targets: readonly AuditTarget[]
  readonly omitted?: number
}

/** A manager in this process answers at once, and a client of a remote manager answers with a promise. */
type Answer<Value> = Promise<Value> | Value

export const SECRET_PROGRAMS: unique symbol = Symbol.for('leastwise.secretPrograms')

/** The read-only calls that the console uses. The results of `openManager` and `connectManager` have them. */
export interface ConsoleManager {
  /** @hidden */
  readonly [SECRET_PROGRAMS]?: () => Answer<{
    readonly taskIds: readonly string[]
    readonly services: readonly string[]
  }>
  readonly status: () => Promise<Status>
  readonly nodes: {
    readonly list: (filter?: { readonly id?: readonly string[] }) => Answer<readonly Node[]>
    readonly inspect: (id: string) => Answer<Node & { readonly certificatePem?: string }>
    readonly blastRadius: (id: string) => Promise<readonly TheftStep[]>
  }
  readonly secrets: {
    readonly list: (filter?: { readonly name?: readonly string[] }) => Answer<readonly Secret[]>
    readonly inspect: (
      name: string,
    ) => Answer<Secret & { readonly versions: readonly SecretVersion[]; readonly conditions?: readonly Condition[] }>
    readonly explain: (name: string) => Answer<{ readonly readers: readonly Reader[] }>
  }
  readonly tasks: {
    readonly list: (filter?: {
      readonly id?: readonly string[]
      readonly node?: string
      readonly secret?: string
      readonly state?: readonly 'running'[]
    }) => Answer<readonly Task[]>
    readonly inspect?: (id: string) => Answer<Task>
  }
  readonly services: {
    readonly list: () => Answer<readonly Service[]>
    readonly inspect: (
      name: string,
    ) => Answer<Service & { readonly tasks: readonly Task[]; readonly endedTasks: readonly Task[] }>
  }
  readonly tokens: { readonly list: () => Answer<readonly Token[]> }
  readonly joinRules: { readonly list: () => Answer<readonly JoinRule[]> }
  readonly operators?: { readonly list: () => Answer<readonly Operator[]> }
  readonly audit?: (range: { readonly after?: number; readonly last?: number }) => AsyncIterable<AuditRecord>
}
