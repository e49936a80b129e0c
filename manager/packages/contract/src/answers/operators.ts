/** The limit of an operator. An operator without any member has all rights. */
export interface OperatorRights {
  /** The operator reads like a read-only one, and changes only what belongs to this zone. */
  readonly zone?: string
  /** With `zone`: other zones appear in no list, event, record or error. Calls about the whole cluster are refused. */
  readonly ownZoneOnly?: boolean
  /** The operator can only read and store the publication of signed metadata, as the timer of `trust renew` does. */
  readonly publishOnly?: boolean
  /** The operator changes nothing, and gets no output of tasks. */
  readonly readOnly?: boolean
}

export interface OperatorAnswer extends OperatorRights {
  readonly id: string
  readonly name: string
  readonly admittedAt: number
  readonly state: 'active' | 'expired' | 'removed'
  /** The time at which the operator's last certificate expires. */
  readonly notAfter: number | null
  /** The join rule by which this CI job has become an operator. */
  readonly rule?: string
  /** The names of the operators and users that have issued its valid certificates. Absent if there are none. */
  readonly issuedBy?: readonly string[]
}

/** What a removed operator has made. This includes all that was made with the identities and rules in the list. */
export interface OperatorRemoval {
  /** The operator's id. For a name without an operator, that name. */
  readonly id: string
  /** The credentials that worked before the call. */
  readonly credentials: readonly {
    readonly kind: 'certificate' | 'join-rule' | 'token'
    /** The serial number of a certificate, the name of a rule, or the id of a token. */
    readonly id: string
    /** The name of the operator for whom a certificate was issued. */
    readonly operator?: string
    /** The number of nodes that are removed with a rule. Absent if there are none. */
    readonly nodes?: number
  }[]
  /**
   * Other credentials that still work. They were made under a spelling of the operator's name or by the jobs of its join
   * rules, or are certificates of an operator with such a name.
   */
  readonly possible?: OperatorRemoval['credentials']
  /** Names that differ only in letter case, Unicode form or white space. Revoke each that is the same person. */
  readonly spellings?: readonly string[]
  /** Keys that the operator has brought or typed, and that are still in use. The call does not replace them. */
  readonly keys?: readonly {
    readonly kind: 'root-key' | 'unlock-key'
    /** The fingerprint of the root, or the id of the manager. */
    readonly id: string
  }[]
  /** The zone to which the call was limited. */
  readonly zone?: string
  /** Set if the name was used with the rights of several zones, perhaps by several persons. */
  readonly zones?: readonly string[]
  /** Set if only a revocation by this name ends all `credentials`. */
  readonly name?: string
  /** Whether the call has ended the credentials. */
  readonly revoked: boolean
  /** The ids of the nodes that have joined with the operator's tokens. They stay in the cluster. */
  readonly nodes: readonly string[]
}

/** The public part of an operator's identity. The private key never leaves the operator's machine. */
export interface OperatorIdentityAnswer extends OperatorRights {
  readonly id: string
  readonly name: string
  readonly notAfter: number
  /** The operator's certificate, in PEM. */
  readonly certificate: string
  /** The root certificates with which the operator verifies managers, in PEM. */
  readonly trustBundle: string
  /**
   * The list of evicted nodes, as a PEM block. The operator's client uses the list to refuse a manager that was
   * removed.
   */
  readonly evictions?: string
}
