import type { ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { SecretReports } from '../gen/leastwise/v1/secret_reports_pb.ts'
import { malformedFieldError, validateIdField } from '../wire/fields.ts'
import { MAX_REQUESTED_SECRETS } from '../wire/limits.ts'
import { decodeSecretReports } from '../wire/secret-report.ts'
import type { SwarmManager } from './port.ts'
import type { SessionRegistry } from './sessions.ts'

/** Passes the nodes' reports about secrets, and their requests for secrets, to the host application. */
export function secretReportsService(
  { secretReports, secretRequests }: SwarmManager,
  sessions: SessionRegistry,
): Partial<ServiceImpl<typeof SecretReports>> {
  const report: ServiceImpl<typeof SecretReports>['report'] = async (request, context) => {
    const reports = decodeSecretReports(request)
    if (reports.length > 0) await secretReports?.(requireCaller(context).nodeId, reports, { signal: context.signal })
    return {}
  }
  if (secretRequests === undefined) return { report }
  return {
    report,
    ask: async ({ sessionId: given, readerId, names }, context) => {
      const { nodeId, sessionId } = sessions.find(
        requireCaller(context).nodeId,
        validateIdField(given, 'caller', 'session id'),
      )
      if (names.length > MAX_REQUESTED_SECRETS) throw malformedFieldError('caller', 'number of names')
      const request = { readerId: validateIdField(readerId, 'caller', 'reader id'), names }
      return { refusals: [...(await secretRequests({ nodeId, sessionId }, request, { signal: context.signal }))] }
    },
  }
}
