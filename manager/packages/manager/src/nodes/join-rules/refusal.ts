import type { JoinRefusalReason } from '@leastwise/contract'
import { SwarmError } from '@leastwise/swarm'

/**
 * The error for a refused JWT. The joining node receives only the error code. The message is for operators. It may
 * quote a claim, but never the JWT.
 */
export class JoinRefusal extends SwarmError {
  readonly reason: JoinRefusalReason

  /** @param code - `JOIN_DELAYED` if the same request may succeed later. The node then tries again. */
  constructor(
    reason: JoinRefusalReason,
    message: string,
    code: 'JOIN_DELAYED' | 'JOIN_JWT_REJECTED' = 'JOIN_JWT_REJECTED',
  ) {
    super(code, message)
    this.reason = reason
  }
}
