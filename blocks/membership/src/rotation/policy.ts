/** How a root rotation treats nodes that do not renew their certificates. */
export type StragglerPolicy =
  /** The rotation waits until every member has renewed or was removed. */
  | { readonly mode: 'wait' }
  /** Members that have not renewed `afterMs` milliseconds after re-issuing began are due for eviction. */
  | { readonly mode: 'evict'; readonly afterMs: number }

/**
 * The settings of a root rotation: how many nodes renew at the same time (the window), and how long it waits for nodes.
 * Durations are in milliseconds.
 */
export interface RotationPolicy {
  /** The initial number of nodes that may renew at the same time. */
  readonly startWindow: number
  /** The minimum number of nodes that may renew at the same time. It ensures that a rotation makes progress. */
  readonly minWindow: number
  /** The maximum number of nodes that may renew at the same time. */
  readonly maxWindow: number
  /** How many more nodes may renew at the same time, after the window was full and issuing was not overloaded. */
  readonly windowStep: number
  /** If issuing a certificate takes longer than this, the number of simultaneous renewals is halved. */
  readonly maxIssueLatencyMs: number
  /** If more requests than this wait to be signed, the number of simultaneous renewals is halved. */
  readonly maxQueueDepth: number
  /** How long a requested renewal counts as in progress. Afterwards the node may be asked again. */
  readonly retryMs: number
  readonly stragglers: StragglerPolicy
  /**
   * The percentage of the members that may be evicted at the deadline, from 0 to 100. If more have not renewed, none is
   * evicted, and an operator should investigate.
   */
  readonly maxEvictPercent: number
  /** How long join tokens of the old root stay valid after all nodes have renewed. */
  readonly tokenOverlapMs: number
  /**
   * A marker for the application: the key of the root that remains after this rotation has leaked, so a further
   * rotation is needed. Its only effect here is that it overrides `drains`. Omit it when you plan the further rotation.
   */
  readonly isExposed?: boolean
  /**
   * A marker for the application: the old root's key has not leaked, so connections with certificates from that root
   * may be closed gracefully.
   */
  readonly drains?: boolean
}

const HOUR_MS = 3_600_000

/**
 * The default settings of a root rotation. At first 30 nodes renew at the same time, as in Docker Swarm, and this grows
 * up to 2000. The rotation waits for offline nodes.
 */
export const DEFAULT_ROTATION_POLICY: RotationPolicy = {
  startWindow: 30,
  minWindow: 1,
  maxWindow: 2000,
  windowStep: 30,
  maxIssueLatencyMs: 500,
  maxQueueDepth: 200,
  retryMs: 30_000,
  stragglers: { mode: 'wait' },
  maxEvictPercent: 10,
  tokenOverlapMs: 24 * HOUR_MS,
}

const isCount = (value: number, least: number): boolean => Number.isSafeInteger(value) && value >= least

/**
 * Validates the settings of a root rotation.
 *
 * @throws RangeError that names the setting that is out of range.
 */
export function checkPolicy(policy: RotationPolicy): void {
  const least: Readonly<Record<string, readonly [number, number]>> = {
    minWindow: [policy.minWindow, 1],
    startWindow: [policy.startWindow, policy.minWindow],
    maxWindow: [policy.maxWindow, policy.startWindow],
    windowStep: [policy.windowStep, 1],
    maxIssueLatencyMs: [policy.maxIssueLatencyMs, 1],
    maxQueueDepth: [policy.maxQueueDepth, 0],
    retryMs: [policy.retryMs, 1],
    tokenOverlapMs: [policy.tokenOverlapMs, 0],
    maxEvictPercent: [policy.maxEvictPercent, 0],
    afterMs: [policy.stragglers.mode === 'evict' ? policy.stragglers.afterMs : 0, 0],
  }
  for (const [name, [value, lowest]] of Object.entries(least))
    if (!isCount(value, lowest))
      throw new RangeError(`${name} of a rotation must be a whole number of at least ${lowest}`)
  if (policy.maxEvictPercent > 100) throw new RangeError('maxEvictPercent of a rotation must be at most 100')
}
