import {
  ClusterError,
  encodeRequest,
  listReceipts,
  type NoFields,
  type Receipt,
  type ReceiptsCheck,
  type ReceiptsFileHeader,
  type ReceiptsFileSignature,
  signReceipts,
} from '@leastwise/contract'
import { listFromManager, streamFromManager } from '@leastwise/operator'
import { type OperatorCommand, type OutputStyle, readStringOption } from '../../flags/command.ts'
import { defineCommand } from '../define-command.ts'
import { readSignedOrOwnLines } from './signed-or-own.ts'
import { formatHistoryCheck, ROOT_FLAG, verifyHistoryFile } from './verify-history.ts'

type ReceiptsOutputLine = Receipt | ReceiptsCheck | ReceiptsFileHeader | ReceiptsFileSignature

const RECEIPT_STATE_TEXTS: Readonly<Record<Receipt['state'], string>> = {
  granted: 'granted to',
  held: 'held by',
  taken: 'taken up by',
  wiped: 'wiped by',
  refused: 'refused by',
}

function formatReceiptReader({ taskId, nodeId, zone }: Receipt): string {
  if (taskId !== undefined) return `task ${taskId} on node ${nodeId ?? '-'}`
  if (nodeId !== undefined) return `node ${nodeId}`
  return zone === undefined ? 'every task that has it' : `zone ${zone}`
}

function formatSecretReceipt(receipt: Receipt, { instant }: OutputStyle): string {
  const { at, state, secret, version, pinned, reason } = receipt
  const which = `${secret} version ${version}${pinned === true ? ', pinned' : ''}`
  return `${instant(at)}  ${which}  ${RECEIPT_STATE_TEXTS[state]} ${formatReceiptReader(receipt)}${reason === undefined ? '' : `: ${reason}`}\n`
}

export const receiptsCommand: OperatorCommand = defineCommand<NoFields, ReceiptsOutputLine>(signReceipts, {
  name: 'secret receipts',
  usage: 'secret receipts [--verify FILE [--after HASH] [--root FILE]]',
  summary: 'print which task got which version of a secret; with --json as a signed file, which --verify checks',
  flags: [
    ['--verify FILE', 'check a file that secret receipts --json has printed'],
    ['--after HASH', 'LAST:HASH from an earlier check, which this history has to contain'],
    ROOT_FLAG,
  ],
  isLocal: true,
  ask: (_input, { given }) => ({
    onlyReads: true,
    parts: async function* (target, note) {
      const file = readStringOption(given, 'verify')
      if (file === undefined && (given.options['after'] ?? given.options['root']) !== undefined)
        throw new ClusterError('USAGE', '--after and --root belong to --verify FILE; name the file')
      if (file !== undefined) {
        yield* verifyHistoryFile('receipts', given, file, target)
        return
      }
      const manager = await target()
      const list = async () => await listFromManager(manager, { list: listReceipts.path, filters: [] })
      yield* given.options['json'] === true
        ? readSignedOrOwnLines(streamFromManager(manager, encodeRequest(signReceipts, {})), list, note)
        : await list()
    },
  }),
  show: (line, style) => {
    if ('number' in line) return formatSecretReceipt(line, style)
    return 'managerId' in line ? formatHistoryCheck('receipts', line, style) : ''
  },
  to: () => 'stdout',
})
