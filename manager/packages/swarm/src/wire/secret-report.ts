import { create } from '@bufbuild/protobuf'
import {
  type ReportRequest,
  SecretReportSchema,
  type SecretReport as WireReport,
} from '../gen/leastwise/v1/secret_reports_pb.ts'
import type { SecretReport } from '../secret-report.ts'
import { secretReportStateCodec } from './enum-codecs.ts'
import { malformedFieldError, toSafeNumber, truncateText, validateIdField } from './fields.ts'
import { MAX_SECRET_REPORTS } from './limits.ts'

// Specification: reports on secrets
// - with a status: Up to 100 secret reports can travel in `UpdateTaskStatus`. If the answer does not say that they were
//   accepted, the node sends them again with `SecretReports/Report`.
// - wiped secrets: A secret report `wiped` with the secret id `all` stands for every version that the task holds. A
//   worker sends it for a task of an earlier worker process.

/** Encodes a node's report about one version of a secret. */
export const encodeSecretReport = ({ taskId, secretId, version, state, at, reason }: SecretReport): WireReport =>
  create(SecretReportSchema, {
    taskId,
    secretId,
    version: BigInt(version),
    state: secretReportStateCodec.encode(state),
    atMs: BigInt(Math.trunc(at)),
    reason: truncateText(reason),
  })

function decodeSecretReport({ taskId, secretId, version, state, atMs, reason }: WireReport): SecretReport {
  if (version === 0n) throw malformedFieldError('caller', 'version of a secret')
  return {
    taskId: validateIdField(taskId, 'caller', 'task id'),
    secretId: validateIdField(secretId, 'caller', 'secret id'),
    version: toSafeNumber(version, 'caller', 'version of a secret'),
    state: secretReportStateCodec.decode(state, 'caller'),
    at: toSafeNumber(atMs, 'caller', 'instant'),
    reason: truncateText(reason),
  }
}

/**
 * Reads a node's secret reports. Unreadable reports are skipped, because a newer node may know more states than this
 * manager.
 *
 * @throws {@link SwarmError} `REQUEST_MALFORMED` when there are too many.
 */
export function decodeSecretReports({ reports }: Pick<ReportRequest, 'reports'>): readonly SecretReport[] {
  if (reports.length > MAX_SECRET_REPORTS) throw malformedFieldError('caller', 'number of reports')
  return reports.flatMap((report) => {
    try {
      return [decodeSecretReport(report)]
    } catch {
      return []
    }
  })
}
