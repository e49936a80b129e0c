// Formats the output of the command `leastwise-scan-leaks`.

import type { FileFinding, FileLeak, UnreadReason } from './leak-finding.ts'

/** The output format of findings: readable text, or one JSON object per line. */
export type ReportFormat = 'text' | 'json'

const UNREAD: Readonly<Record<UnreadReason, string>> = {
  absent: 'is not there',
  denied: 'cannot be read: give this user access',
  failed: 'could not be read',
  'history-cut': 'says that this clone is shallow: get them with git fetch --unshallow',
  'nothing-piped': 'gave nothing to search: did the command before it fail?',
  pointer: 'points to content that is not here: get it with git lfs fetch --all',
  'special-file': 'is not a file',
  'symbolic-link': 'is a symbolic link: name what it points to',
  'too-large': 'is larger than the limit and was not read to its end',
}

/** Formats a finding as one line of output. Returns `null` for a `scanned` finding, which is not printed. */
export function formatFinding(finding: FileFinding, format: ReportFormat): string | null {
  if (finding.type === 'scanned') return null
  if (format === 'json') {
    if (finding.type === 'unread') return JSON.stringify(finding)
    const { leak, ...rest } = finding
    return JSON.stringify({ ...rest, ...leak })
  }
  // This is the form that `git show COMMIT:PATH` accepts.
  const where = harmless([finding.commit, finding.path].filter((part) => part !== undefined && part !== '').join(':'))
  if (finding.type === 'unread') return `${where}: ${UNREAD[finding.reason]}`
  const { digestPrefix } = finding.leak
  const hint = digestPrefix === null ? '' : ` (trust digest ${digestPrefix}…)`
  return `${where}${placeOf(finding)}${hint}`
}

function placeOf({ place, leak }: FileLeak): string {
  if (place === 'content') return `:${leak.line}:${leak.column}: ${leak.kind}`
  return `: ${leak.kind} in the ${place}`
}

/**
 * Escapes control and format characters, so that the text cannot forge a line of the report or control the terminal.
 */
export const harmless = (text: string): string =>
  text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (sign) => `\\u{${(sign.codePointAt(0) ?? 0).toString(16)}}`)
