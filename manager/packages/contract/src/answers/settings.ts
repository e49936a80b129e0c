export interface ClusterSettingsAnswer {
  readonly nodeCertificateLifetimeMs: number
  readonly recoveryGraceMs: number
  /** The number of ended tasks that are kept. */
  readonly taskHistory?: number
  /** The number of nodes whose certificate expires later than a newly issued certificate would. */
  readonly overlong: number
}
