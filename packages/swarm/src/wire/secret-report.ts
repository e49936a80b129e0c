import { create } from '@bufbuild/protobuf'
import {
  type ReportRequest,
  SecretReportSchema,
  type SecretReport as WireReport,
} from '../gen/leastwise/v1/secret_reports_pb.ts'
import type { SecretReport } from '../secret-report.ts'
import { secretReportStates } from './codebook.ts'
import { idField, malformed, safeNumber, truncateText } from './fields.ts'
import { MAX_SECRET_REPORTS } from './limits.ts'

// Table (reports on secrets):
// - wiped secrets | A secret report `wiped` with the secret id `all` stands for every version that the task holds. A
//   worker sends it for a task of an earlier worker process. Managers before 0.3 pass over it.

/** Encodes a node's report about one version of a secret. */
export const encodeSecretReport = ({ taskId, secretId, version, state, at, reason }: SecretReport): WireReport =>
  create(SecretReportSchema, {
    taskId,
    secretId,
    version: BigInt(version),
    state: secretReportStates.encode(state),
    atMs: BigInt(Math.trunc(at)),
    reason: truncateText(reason),
  })

function decodeSecretReport({ taskId, secretId, version, state, atMs, reason }: WireReport): SecretReport {
  if (version === 0n) throw malformed('caller', 'version of a secret')
  return {
    taskId: idField(taskId, 'caller', 'task id'),
    secretId: idField(secretId, 'caller', 'secret id'),
    version: safeNumber(version, 'caller', 'version of a secret'),
    state: secretReportStates.decode(state, 'caller'),
    at: safeNumber(atMs, 'caller', 'instant'),
    reason: truncateText(reason),
  }
}

/**
 * Reads a node's secret reports. Unreadable reports are skipped, because a newer node may know more states than this
 * manager.
 *
 * @throws {@link SwarmError} `REQUEST_MALFORMED` when there are too many.
 */
export function decodeSecretReports({ reports }: ReportRequest): readonly SecretReport[] {
  if (reports.length > MAX_SECRET_REPORTS) throw malformed('caller', 'number of reports')
  return reports.flatMap((report) => {
    try {
      return [decodeSecretReport(report)]
    } catch {
      return []
    }
  })
}
