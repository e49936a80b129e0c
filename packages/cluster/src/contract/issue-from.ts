import { type Given, textOf } from '../cli/flags/command.ts'
import { ClusterError } from '../errors.ts'

/** What this manager signs the certificates of workers with. */
export type IssueFrom = 'intermediate' | 'root'

/** The option of `manager` that says so. */
export const ISSUE_FROM = 'issue-from'

/** @throws ClusterError `USAGE` */
export function issueFromIn(given: Given): IssueFrom {
  const from = textOf(given, ISSUE_FROM) ?? 'root'
  if (from === 'intermediate' || from === 'root') return from
  throw new ClusterError('USAGE', `--${ISSUE_FROM} takes root or intermediate`)
}
