import type { ServerLimits } from '@leastwise/swarm/node'

/** How many connections a manager accepts. An omitted limit has the default of `ServerLimits`. */
export type ConnectionLimits = Partial<Pick<ServerLimits, 'maxConnections' | 'maxConnectionsPerAddress'>>

/** Picks the connection limits that are defined in the options. */
export const connectionLimits = ({
  maxConnections,
  maxConnectionsPerAddress,
}: {
  readonly [Name in keyof ConnectionLimits]?: number | undefined
}): ConnectionLimits => ({
  ...(maxConnections === undefined ? {} : { maxConnections }),
  ...(maxConnectionsPerAddress === undefined ? {} : { maxConnectionsPerAddress }),
})
