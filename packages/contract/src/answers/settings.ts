export interface ClusterSettingsAnswer {
  readonly nodeCertificateLifetimeMs: number
  readonly recoveryGraceMs: number
  /** The number of ended tasks that are kept. Managers of earlier releases omit this field. */
  readonly taskHistory?: number
  /** The number of nodes whose certificate expires later than a newly issued certificate would. */
  readonly overlong: number
}
