export interface OperatorAnswer {
  readonly id: string
  readonly name: string
  readonly admittedAt: number
  readonly state: 'active' | 'expired' | 'removed'
  /** The time at which the operator's last certificate expires. */
  readonly notAfter: number | null
}

/** The public part of an operator's identity. The private key never leaves the operator's machine. */
export interface OperatorIdentityAnswer {
  readonly id: string
  readonly name: string
  readonly notAfter: number
  /** The operator's certificate, in PEM. */
  readonly certificate: string
  /** The root certificates with which the operator verifies managers, in PEM. */
  readonly trustBundle: string
  /**
   * The list of evicted nodes, as a PEM block. The operator's client uses the list to refuse a manager that was
   * removed. Managers of earlier releases omit this field.
   */
  readonly evictions?: string
}
