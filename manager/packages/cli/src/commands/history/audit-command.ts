import {
  type Actor,
  type AuditRange,
  type AuditRecord,
  type AuditTarget,
  ClusterError,
  encodeRequest,
  parseDuration,
  type ReceiptsCheck,
  readAudit,
  signAudit,
} from '@leastwise/contract'
import { streamFromManager } from '@leastwise/operator'
import { type OperatorCommand, type OutputStyle, type ParsedArguments, readStringOption } from '../../flags/command.ts'
import { defineCommand } from '../define-command.ts'
import { readSignedOrOwnLines } from './signed-or-own.ts'
import { formatHistoryCheck, ROOT_FLAG, verifyHistoryFile } from './verify-history.ts'

/** Quotes a text that could pass for several words of a line. */
const formatWord = (value: number | string = ''): string =>
  /^[^\s";]+$/.test(String(value)) ? String(value) : JSON.stringify(value)

function formatActor(by: Actor): string {
  const run = Object.entries(by).flatMap(([key, value]) =>
    key === 'run' || key === 'actor' ? ` ${key}=${formatWord(value)}` : [],
  )
  if ('name' in by) return `${by.kind} ${formatWord(by.name)}${run.join('')}`
  return 'id' in by ? `${by.kind} ${by.id}` : by.kind
}

const formatTarget = ({ kind, id, name = id, ...details }: AuditTarget): string =>
  [
    kind,
    ...(name === undefined ? [] : [formatWord(name)]),
    ...Object.entries(details).map(([key, value]) => `${key}=${formatWord(value)}`),
  ].join(' ')

function formatRecord({ number, at, by, operation, targets, omitted }: AuditRecord, { instant }: OutputStyle): string {
  const more = omitted === undefined ? '' : `; and ${omitted} more`
  return `${number}  ${instant(at)}  ${formatActor(by)}  ${operation}  ${targets.map(formatTarget).join('; ')}${more}\n`
}

function readAfterFlag(given: ParsedArguments): Pick<AuditRange, 'after'> {
  const after = readStringOption(given, 'after')?.trim()
  if (after === undefined) return {}
  if (/^\d{1,15}$/.test(after)) return { after: Number(after) }
  throw new ClusterError('USAGE', '--after takes the number of a record; a hash needs --verify FILE')
}

/** Reads a date, a time in ISO 8601, or a duration before now. A time without an offset is in UTC, as the output is. */
function readTimeFlag(given: ParsedArguments, name: 'since' | 'until'): Pick<AuditRange, 'since' | 'until'> {
  const text = readStringOption(given, name)?.trim()
  if (text === undefined) return {}
  const [, day, time = '00:00', offset = 'Z'] =
    /^(\d{4}-\d\d-\d\d)(?:[T ]([\d:.]+) ?(Z|[+-]\d\d:?\d\d)?)?$/i.exec(text) ?? []
  if (day === undefined && /^\d[\d.]*[a-z]/.test(text))
    return { [name]: Math.max(0, Date.now() - parseDuration(text, `--${name}`)) }
  const at = Date.parse(`${day ?? ''}T${time}${offset.toUpperCase()}`)
  if (at >= 0 && new Date(day ?? '').toISOString().startsWith(day ?? '')) return { [name]: at }
  throw new ClusterError(
    'USAGE',
    `--${name} takes a time; write 2027-01-31, 2027-01-31T14:00Z, or 24h for that long ago`,
  )
}

export const auditCommand: OperatorCommand = defineCommand<AuditRange, AuditRecord | ReceiptsCheck>(readAudit, {
  name: 'audit',
  usage:
    'audit [--by NAME] [--target NAME] [--since TIME] [--until TIME] [--after N] [--last N] [--follow] [--verify FILE [--after HASH] [--root FILE]]',
  summary: 'print who changed what; with --json alone as a signed file, which --verify checks',
  flags: [
    ['--after N|HASH', 'only the records after this number; with --verify, LAST:HASH from an earlier check'],
    ['--since TIME', 'only the records from this date or time on; 24h means that long ago'],
    ['--until TIME', 'only the records before this date or time'],
    ['--verify FILE', 'check a file that audit --json has printed'],
    ROOT_FLAG,
  ],
  isLocal: true,
  ask: (input, { given }) => {
    const { after, root, json } = given.options
    const selects = ['by', 'follow', 'last', 'since', 'target', 'until'].some(
      (flag) => given.options[flag] !== undefined,
    )
    const file = readStringOption(given, 'verify')
    if (file !== undefined) {
      if (selects)
        throw new ClusterError('USAGE', '--verify checks a whole file; leave out --last, --follow and the filters')
      if (typeof after === 'string' && !/^(?:\d{1,15}:)?[\da-f]{64}$/i.test(after.trim()))
        throw new ClusterError('USAGE', 'with --verify, --after takes a hash; give the last line of an earlier check')
      return { parts: (target) => verifyHistoryFile('audit', given, file, target) }
    }
    if (root !== undefined) throw new ClusterError('USAGE', '--root belongs to --verify FILE; name the file')
    const isExport = json === true && after === undefined && !selects
    const request = encodeRequest(readAudit, {
      ...input,
      ...readAfterFlag(given),
      ...readTimeFlag(given, 'since'),
      ...readTimeFlag(given, 'until'),
    })
    return {
      onlyReads: true,
      parts: async function* (target, note) {
        const manager = await target()
        const read = () => streamFromManager(manager, request)
        yield* isExport
          ? readSignedOrOwnLines(streamFromManager(manager, encodeRequest(signAudit, {})), read, note)
          : read()
      },
    }
  },
  show: (line, style) => ('number' in line ? formatRecord(line, style) : formatHistoryCheck('records', line, style)),
  to: () => 'stdout',
})
