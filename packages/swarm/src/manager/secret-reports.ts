import type { ServiceImpl } from '@connectrpc/connect'
import { callerOf } from '../access.ts'
import type { SecretReports } from '../gen/leastwise/v1/secret_reports_pb.ts'
import { idField, malformed } from '../wire/fields.ts'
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
    if (reports.length > 0) await secretReports?.(callerOf(context).nodeId, reports, { signal: context.signal })
    return {}
  }
  if (secretRequests === undefined) return { report }
  return {
    report,
    ask: async ({ sessionId: given, readerId, names }, context) => {
      const { nodeId, sessionId } = sessions.find(callerOf(context).nodeId, idField(given, 'caller', 'session id'))
      if (names.length > MAX_REQUESTED_SECRETS) throw malformed('caller', 'number of names')
      const request = { readerId: idField(readerId, 'caller', 'reader id'), names }
      return { refusals: [...(await secretRequests({ nodeId, sessionId }, request, { signal: context.signal }))] }
    },
  }
}
