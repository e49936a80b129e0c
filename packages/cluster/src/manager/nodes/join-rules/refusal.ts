import { SwarmError } from '@leastwise/swarm'
import type { JoinRefusalReason } from '../../../contract/answers/join-rules.ts'

/**
 * The error for a refused JWT. The joining node receives only the error code. The message is for operators, and quotes
 * no JWT.
 */
export class JoinRefusal extends SwarmError {
  readonly reason: JoinRefusalReason

  constructor(reason: JoinRefusalReason, message: string) {
    super('JOIN_JWT_REJECTED', message)
    this.reason = reason
  }
}
