import type { ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { TaskIdentities } from '../gen/leastwise/v1/task_identities_pb.ts'
import { validateIdField } from '../wire/fields.ts'
import type { SwarmManager } from './port.ts'
import type { SessionRegistry } from './sessions.ts'

/** Passes a worker's request for a task's identity to the host application. The node's id comes from its certificate. */
export const taskIdentitiesService = (
  issue: NonNullable<SwarmManager['taskIdentities']>,
  sessions: SessionRegistry,
): ServiceImpl<typeof TaskIdentities> => ({
  issue: async ({ sessionId: given, taskId, file, csr }, context) => {
    const { nodeId, sessionId } = sessions.find(
      requireCaller(context).nodeId,
      validateIdField(given, 'caller', 'session id'),
    )
    return await issue({ nodeId, sessionId }, { taskId: validateIdField(taskId, 'caller', 'task id'), file, csr })
  },
})
