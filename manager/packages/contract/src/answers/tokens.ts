import type { NodeLabels } from '../nodes/node-labels.ts'

export interface TokenAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  readonly state: string
  readonly createdAt: number
  /** The name of the operator or user that has made it. Absent if the caller had no name. */
  readonly createdBy?: string
  readonly expiresAt: number | null
  readonly uses: number
  readonly maxUses: number | null
  readonly zone?: string
  /** The labels of the nodes that join with this token. Absent if there are none. */
  readonly labels?: NodeLabels
  /** Present if the nodes that join with this token are temporary. */
  readonly removeAfterMs?: number
}

/**
 * A new join token. Among all answers, only this answer and `AutolockAnswer` contain a credential. Each credential is
 * returned only once, when it is created.
 */
export interface NewTokenAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  readonly token: string
  /** The addresses of the managers at which a node can join. */
  readonly managers?: readonly string[]
  readonly expiresAt: number | null
  readonly maxUses: number | null
  readonly zone?: string
  /** The labels of the nodes that join with this token. Absent if there are none. */
  readonly labels?: NodeLabels
  /** Present if the nodes that join with this token are temporary. */
  readonly removeAfterMs?: number
}
