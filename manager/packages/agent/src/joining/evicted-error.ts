import { SwarmError } from '@leastwise/swarm'
import type { NodeSettings } from '../settings/node-settings.ts'

export function evictedError({ join }: Pick<NodeSettings, 'join'>): SwarmError {
  const remedy =
    join === undefined
      ? 'start it with a new token'
      : 'it needs its join rule and a newer JWT, and after node rm a new pod'
  return new SwarmError('NODE_EVICTED', `this node was removed from the cluster; to join again, ${remedy}`)
}
