import type { ServiceImpl } from '@connectrpc/connect'
import { callerOf } from '../access.ts'
import type { SecretReports } from '../gen/leastwise/v1/secret_reports_pb.ts'
import { decodeSecretReports } from '../wire/secret-report.ts'
import type { SecretReportsPort } from './port.ts'

/** Passes the secret reports of nodes to the host. */
export const secretReportsService = (take: SecretReportsPort): ServiceImpl<typeof SecretReports> => ({
  report: async (request, context) => {
    const reports = decodeSecretReports(request)
    if (reports.length > 0) await take(callerOf(context).nodeId, reports, { signal: context.signal })
    return {}
  },
})
