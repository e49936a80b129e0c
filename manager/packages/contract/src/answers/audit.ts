/** Who made a change. */
export type Actor =
  /**
   * A remote operator. `serial` is the serial number of the certificate that it used. For a CI job, `run` is the id of
   * its run or the name of its pod, and `actor` is the user who has started the run.
   */
  | {
      readonly kind: 'operator'
      readonly name: string
      readonly id: string
      readonly serial: string
      readonly run?: string
      readonly actor?: string
    }
  /** The program that has opened the manager. `name` is the user that the program named in `manager.as`. */
  | { readonly kind: 'program'; readonly name?: string }
  /** A command with `--data`, or with `--postgres`. The manager cannot tell which user ran it. */
  | { readonly kind: 'socket' | 'database' }
  /** A node that joined or left. */
  | { readonly kind: 'node'; readonly id: string }
  /** A manager that acted by itself. */
  | { readonly kind: 'manager' }

/** Something that a change has affected. It has no secret value, no join token, and no argument of a task. */
export interface AuditTarget {
  /** For example `secret`, `node`, `token`, `task`, `service`, `operator`, `join-rule` or `setting`. */
  readonly kind: string
  readonly id?: string | undefined
  readonly name?: string | undefined
  /** Further facts, such as the `zone` of a node or the `version` of a secret. */
  readonly [detail: string]: number | string | undefined
}

/** One change in the audit trail. */
export interface AuditRecord {
  /** Records are numbered from 1, without gaps. At the record `restore`, the numbers continue from the clock. */
  readonly number: number
  /** The time of the change on the manager's clock, in epoch milliseconds. */
  readonly at: number
  readonly by: Actor
  /** For example `secret/rm` or `node/join`. */
  readonly operation: string
  readonly targets: readonly AuditTarget[]
  /** The number of further targets, if the record had no room for all. */
  readonly omitted?: number
  /** Set if all targets belonged to this zone alone. */
  readonly zone?: string
}
