import type { ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { Departure } from '../gen/leastwise/v1/departure_pb.ts'
import type { SwarmManager } from './port.ts'

/**
 * Tells the host application that a node stops or leaves the cluster. The node's id comes from the node's certificate.
 */
export const departureService = (port: NonNullable<SwarmManager['departure']>): ServiceImpl<typeof Departure> => ({
  leave: async (_request, context) => {
    await port.leave(requireCaller(context).nodeId)
    return {}
  },
  stop: async (_request, context) => {
    await port.stop(requireCaller(context).nodeId)
    return {}
  },
})
