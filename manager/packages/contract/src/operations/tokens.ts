import type { RemovalAnswer } from '../answers/common.ts'
import type { NewTokenAnswer, TokenAnswer } from '../answers/tokens.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type NoFields,
  type OperationFields,
} from '../calls/operation.ts'
import { JOIN_LABELS_FIELD, type NodeLabels } from '../nodes/node-labels.ts'

/** Options of a new join token. */
export interface NewToken {
  readonly role: 'manager' | 'worker'
  /**
   * The lifetime of the token. The default is one hour. With `Infinity` the token works until it is revoked or rotated,
   * or the root changes.
   */
  readonly lifetimeMs?: number
  /** How many nodes can join with the token. The default is one. With `Infinity` any number of nodes can join. */
  readonly uses?: number
  /**
   * The zone of the nodes that join with this token: 1 to 40 letters, digits and hyphens. The certificates of these
   * nodes contain the zone.
   */
  readonly zone?: string
  /** The labels of the nodes that join with this token. */
  readonly labels?: NodeLabels
  /**
   * Makes the workers that join with this token temporary. A temporary worker is removed after it has had no session
   * for this long. The time can be from one minute to 366 days. The certificates of temporary workers are valid for a
   * day at most. Temporary workers cannot be promoted.
   *
   * A change of the system clock has no effect. The time without a session is not counted in these cases:
   *
   * - No manager runs, or the log is unreachable. A restart of all managers loses up to an hour of the time that was
   *   counted for each worker.
   * - The last workers were all lost within 30 seconds without `close`, and none has returned or joined. This exception
   *   lasts for a day at most. A single worker is enough if the manager has a `url`, because its proxy may be down.
   *   The time still counts for a worker that was already away when another node joined.
   * - The node's manager has stopped responding. This exception also lasts for a day at most.
   *
   * After an outage every node has 10 minutes to return, or its `removeAfterMs` if that is shorter. A node whose
   * certificate has expired has 70 minutes.
   */
  readonly removeAfterMs?: number
}

/** Options of a token that replaces the older tokens of its role. */
export interface TokenRotation extends NewToken {
  /** How long the older tokens stay valid. By default they expire at once. */
  readonly overlapMs?: number
}

const NEW_TOKEN_FIELDS: OperationFields<NewToken> = {
  role: { kind: 'role', argument: 'worker|manager' },
  lifetimeMs: {
    kind: 'duration',
    optional: true,
    preset: 3_600_000,
    unlimited: true,
    wire: 'ttlMs',
    flag: '--ttl 1h',
    help: 'how long it is valid, or unlimited; an hour unless given',
  },
  uses: {
    kind: 'count',
    optional: true,
    preset: 1,
    unlimited: true,
    wire: 'maxUses',
    flag: '--uses N',
    help: 'for how many nodes it is, or unlimited; one unless given',
  },
  zone: { kind: 'string', optional: true, flag: '--zone NAME', help: 'the zone of these nodes' },
  labels: JOIN_LABELS_FIELD,
  removeAfterMs: {
    kind: 'duration',
    optional: true,
    flag: '--remove-after 10m',
    help: 'remove each of these workers when it has been offline for this long',
  },
}

export const createToken: CallOperation<NewToken, NewTokenAnswer> = {
  path: 'token/create',
  form: 'call',
  needs: 'zone',
  method: 'tokens.create',
  fields: NEW_TOKEN_FIELDS,
}

export const rotateToken: CallOperation<TokenRotation, NewTokenAnswer> = {
  path: 'token/rotate',
  form: 'call',
  needs: 'all',
  method: 'tokens.rotate',
  fields: {
    overlapMs: {
      kind: 'duration',
      optional: true,
      flag: '--overlap 10m',
      help: 'how long the older tokens still work',
    },
    ...NEW_TOKEN_FIELDS,
    zone: { kind: 'string', optional: true },
  },
}

export const listTokens: ListOperation<NoFields, TokenAnswer> = defineListOperation({
  path: 'token/ls',
  needs: 'read',
  method: 'tokens.list',
  filters: [],
})

export const revokeToken: CallOperation<{ readonly id: string }, RemovalAnswer> = {
  path: 'token/revoke',
  form: 'call',
  needs: 'zone',
  method: 'tokens.revoke',
  fields: { id: { kind: 'id', wire: 'token', argument: 'ID' } },
}

/** The calls for join tokens. */
export interface TokenMethods<Where extends Place = 'here'> {
  /**
   * Creates a join token. Only the answer of this call contains the token.
   *
   * @example
   * ```ts
   * const { token } = await manager.tokens.create({ role: 'worker', zone: 'db', lifetimeMs: 600_000 })
   * assert.match(token, /^SWMTKN-/)
   * const fleet = await manager.tokens.create({ role: 'worker', uses: Infinity, removeAfterMs: 600_000 })
   * assert.equal(fleet.maxUses, null)
   * ```
   */
  readonly create: (token: NewToken) => Promise<NewTokenAnswer>
  /** Creates a join token, and makes all older tokens of the same role expire. */
  readonly rotate: (token: TokenRotation) => Promise<NewTokenAnswer>
  readonly list: () => Reading<Where, readonly TokenAnswer[]>
  /** Revokes a token. Nodes that have already joined with the token stay in the cluster. */
  readonly revoke: (id: string) => Promise<void>
}

export const createTokenMethods = <Where extends Place>({
  call,
  list,
}: OperationCaller<Where>): TokenMethods<Where> => ({
  create: async (token) => await call(createToken, {}, token),
  rotate: async (token) => await call(rotateToken, {}, token),
  list: (...filter) => list(listTokens, ...filter),
  revoke: async (id) => {
    await call(revokeToken, { id })
  },
})
