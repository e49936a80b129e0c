import type { RemovalAnswer } from '../answers/common.ts'
import type { NewTokenAnswer, TokenAnswer } from '../answers/tokens.ts'
import type { OperationCaller, Place, Reading } from '../caller.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type NoFields,
  type OperationFields,
} from '../operation.ts'

/** Options of a new join token. */
export interface NewToken {
  readonly role: 'manager' | 'worker'
  /** One hour unless given. With `Infinity` the token works until it is revoked or rotated, or the root changes. */
  readonly lifetimeMs?: number
  /** One unless given. With `Infinity` any number of nodes can join. */
  readonly uses?: number
  /** The zone of the nodes that join with it: 1 to 40 letters, digits and hyphens. Their certificates name it. */
  readonly zone?: string
  /**
   * Makes the workers that join with it temporary. Each is removed after it has had no session for this long, from one
   * minute to 366 days. The certificates of these nodes last a day at most, and they cannot be promoted.
   *
   * Setting the clock changes nothing. The time away does not count in these cases:
   *
   * - No manager runs, or the log is unreachable. A restart of all managers loses up to an hour of each count.
   * - The last workers were all lost within 30 seconds without `close`, and none has returned or joined. That holds for
   *   a day at most. A single worker is enough if the manager has a `url`, because its proxy may be down.
   * - The node's manager has fallen silent, also for a day at most.
   *
   * After an outage every node has 10 minutes to return, or its own time if that is shorter. A node whose certificate
   * has expired has 70 minutes.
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
    help: 'how long it works, or unlimited; an hour unless given',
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
  removeAfterMs: {
    kind: 'duration',
    optional: true,
    flag: '--remove-after 10m',
    help: 'remove each of these workers when it has been away for so long',
  },
}

export const createToken: CallOperation<NewToken, NewTokenAnswer> = {
  path: 'token/create',
  form: 'call',
  method: 'tokens.create',
  fields: NEW_TOKEN_FIELDS,
}

export const rotateToken: CallOperation<TokenRotation, NewTokenAnswer> = {
  path: 'token/rotate',
  form: 'call',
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
  method: 'tokens.list',
  filters: [],
})

export const revokeToken: CallOperation<{ readonly id: string }, RemovalAnswer> = {
  path: 'token/revoke',
  form: 'call',
  method: 'tokens.revoke',
  fields: { id: { kind: 'id', wire: 'token', argument: 'ID' } },
}

/** The calls for join tokens. */
export interface TokenMethods<Where extends Place = 'here'> {
  /**
   * Makes a join token. Only this answer shows the token.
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
  /** Makes a join token, and lets all older tokens of its role expire. */
  readonly rotate: (token: TokenRotation) => Promise<NewTokenAnswer>
  readonly list: () => Reading<Where, readonly TokenAnswer[]>
  /** Makes a token invalid. Nodes that have joined with it stay. */
  readonly revoke: (id: string) => Promise<void>
}

export const createTokenCalls = <Where extends Place>({ call, list }: OperationCaller<Where>): TokenMethods<Where> => ({
  create: async (token) => await call(createToken, {}, token),
  rotate: async (token) => await call(rotateToken, {}, token),
  list: (...filter) => list(listTokens, ...filter),
  revoke: async (id) => {
    await call(revokeToken, { id })
  },
})
