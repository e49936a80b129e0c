import {
  type Actor,
  type AuditRange,
  type AuditRecord,
  type AuditTarget,
  ClusterError,
  encodeRequest,
  type ReceiptsCheck,
  readAudit,
  signAudit,
} from '@leastwise/contract'
import { streamFromManager } from '@leastwise/operator'
import { type OperatorCommand, type OutputStyle, type ParsedArguments, readStringOption } from '../flags/command.ts'
import { defineCommand } from './define-command.ts'
import { formatHistoryCheck, ROOT_FLAG, verifyHistoryFile } from './verify-history.ts'

/** Quotes a text that could pass for several words of a line. */
const formatWord = (value: number | string = ''): string =>
  /^[^\s";]+$/.test(String(value)) ? String(value) : JSON.stringify(value)

function formatActor(by: Actor): string {
  if ('name' in by) return `${by.kind} ${formatWord(by.name)}`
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

export const auditCommand: OperatorCommand = defineCommand<AuditRange, AuditRecord | ReceiptsCheck>(readAudit, {
  name: 'audit',
  usage: 'audit [--after N] [--last N] [--follow] [--verify FILE [--after HASH] [--root FILE]]',
  summary: 'print who changed what; with --json alone as a signed file, which --verify checks',
  flags: [
    ['--after N|HASH', 'only the records after this number; with --verify, the hash from an earlier check'],
    ['--verify FILE', 'check a file that audit --json has printed'],
    ROOT_FLAG,
  ],
  isLocal: true,
  ask: (input, { given }) => {
    const { after, last, follow, root, json } = given.options
    const file = readStringOption(given, 'verify')
    if (file !== undefined) {
      if ((last ?? follow) !== undefined)
        throw new ClusterError('USAGE', '--verify checks a whole file; leave out --last and --follow')
      if (typeof after === 'string' && !/^[\da-f]{64}$/i.test(after.trim()))
        throw new ClusterError('USAGE', 'with --verify, --after takes a hash; give the last line of an earlier check')
      return { parts: (target) => verifyHistoryFile('audit', given, file, target) }
    }
    if (root !== undefined) throw new ClusterError('USAGE', '--root belongs to --verify FILE; name the file')
    const isExport = json === true && (after ?? last ?? follow) === undefined
    const request = isExport
      ? encodeRequest(signAudit, {})
      : encodeRequest(readAudit, { ...input, ...readAfterFlag(given) })
    return {
      onlyReads: true,
      parts: async function* (target) {
        yield* streamFromManager(await target(), request)
      },
    }
  },
  show: (line, style) => ('number' in line ? formatRecord(line, style) : formatHistoryCheck('records', line, style)),
  to: () => 'stdout',
})
