import type { HandlerContext, ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { SecretReports } from '../gen/leastwise/v1/secret_reports_pb.ts'
import { malformedFieldError, validateIdField } from '../wire/fields.ts'
import { MAX_REQUESTED_SECRETS } from '../wire/limits.ts'
import { decodeSecretReports } from '../wire/secret-report.ts'
import type { NodeSession, SwarmManager } from './port.ts'
import type { SessionRegistry } from './sessions.ts'
import { waitingOf } from './waiting.ts'

/** Passes the nodes' reports about secrets, and their requests for secrets, to the host application. */
export function secretReportsService(
  { grantedSecrets, secretReports, secretRequests }: SwarmManager,
  sessions: SessionRegistry,
): Partial<ServiceImpl<typeof SecretReports>> {
  const report: ServiceImpl<typeof SecretReports>['report'] = async (request, context) => {
    const reports = decodeSecretReports(request)
    if (reports.length > 0) await secretReports?.(requireCaller(context).nodeId, reports, waitingOf(context))
    return {}
  }
  if (secretRequests === undefined) return { report }
  const sessionOf = (given: string, context: HandlerContext): NodeSession => {
    const caller = requireCaller(context).nodeId
    const { nodeId, sessionId } = sessions.find(caller, validateIdField(given, 'caller', 'session id'))
    return { nodeId, sessionId }
  }
  const ask: ServiceImpl<typeof SecretReports>['ask'] = async ({ sessionId, readerId, names }, context) => {
    const session = sessionOf(sessionId, context)
    if (names.length > MAX_REQUESTED_SECRETS) throw malformedFieldError('caller', 'number of names')
    const request = { readerId: validateIdField(readerId, 'caller', 'reader id'), names }
    return { refusals: [...(await secretRequests(session, request, waitingOf(context)))] }
  }
  if (grantedSecrets === undefined) return { report, ask }
  return {
    report,
    ask,
    listGranted: async ({ sessionId, prefix }, context) => ({
      names: [...(await grantedSecrets(sessionOf(sessionId, context), prefix, waitingOf(context)))],
    }),
  }
}
