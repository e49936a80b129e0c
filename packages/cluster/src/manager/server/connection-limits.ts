import type { ServerLimits } from '@leastwise/swarm/node'

/** How many connections a manager takes; what is left out is as `ServerLimits` has it. */
export type ConnectionLimits = Partial<Pick<ServerLimits, 'maxConnections' | 'maxConnectionsPerAddress'>>

/** Those of some options that are given. */
export const connectionLimits = ({
  maxConnections,
  maxConnectionsPerAddress,
}: {
  readonly [Name in keyof ConnectionLimits]?: number | undefined
}): ConnectionLimits => ({
  ...(maxConnections === undefined ? {} : { maxConnections }),
  ...(maxConnectionsPerAddress === undefined ? {} : { maxConnectionsPerAddress }),
})
