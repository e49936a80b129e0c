import type { HandlerContext, ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { ServiceIdentities } from '../gen/leastwise/v1/service_identities_pb.ts'
import type { IdentityUpdate, ServiceIdentityCalls } from '../service-identity.ts'
import { validateIdField } from '../wire/fields.ts'
import type { NodeSession } from './port.ts'
import { OneStreamPerNode, ServerStream } from './server-stream.ts'
import type { SessionRegistry } from './sessions.ts'

function* encodeUpdate(update: IdentityUpdate | null) {
  if (update === null) return
  const services = update.services.map((one) => ({ ...one, audiences: [...one.audiences] }))
  yield { ...update, keys: [...update.keys], services }
}

/** Passes a node's calls for identities to the host application. The node's id comes from its certificate. */
export function serviceIdentitiesService(
  port: ServiceIdentityCalls<NodeSession>,
  sessions: SessionRegistry,
): ServiceImpl<typeof ServiceIdentities> {
  const streams = new OneStreamPerNode('identities')
  const sessionOf = (context: HandlerContext, given: string): NodeSession => {
    const { nodeId, sessionId } = sessions.find(
      requireCaller(context).nodeId,
      validateIdField(given, 'caller', 'session id'),
    )
    return { nodeId, sessionId }
  }
  return {
    watch: ({ sessionId }, context) =>
      new ServerStream(context, (stream) => {
        const session = sessionOf(context, sessionId)
        stream.replace(streams, session.nodeId)
        return { values: port.watch(session), encode: encodeUpdate }
      }),
    issue: async ({ sessionId, service, audience, csr }, context) =>
      await port.issue({ service, audience, csr }, sessionOf(context, sessionId)),
  }
}
