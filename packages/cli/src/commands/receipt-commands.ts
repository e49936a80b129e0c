import {
  type CaAnswer,
  ClusterError,
  decodeText,
  encodeRequest,
  type NoFields,
  type Receipt,
  type ReceiptsCheck,
  type ReceiptsFileHeader,
  type ReceiptsFileSignature,
  readCa,
  signReceipts,
} from '@leastwise/contract'
import { callManager, streamFromManager } from '@leastwise/operator'
import {
  type ClientSideCall,
  type OperatorCommand,
  type OutputStyle,
  type ParsedArguments,
  readStringOption,
} from '../flags/command.ts'
import { defineCommand } from './define-command.ts'

type ReceiptsOutputLine = Receipt | ReceiptsCheck | ReceiptsFileHeader | ReceiptsFileSignature

/** The size limit for a receipts file. It is large enough for all receipts that a manager keeps. */
const MAX_RECEIPTS_FILE_BYTES = 256 * 1024 * 1024

async function* verifyReceiptsFile(
  given: ParsedArguments,
  file: string,
  target: Parameters<ClientSideCall['parts']>[0],
) {
  const [{ readPemOption }, { readLimitedFile }, { verifySignedReceipts }] = await Promise.all([
    import('../flags/file-flags.ts'),
    import('@leastwise/contract/read-file'),
    import('@leastwise/manager/receipts-file'),
  ])
  const text = decodeText(readLimitedFile(file, 'the file of receipts', MAX_RECEIPTS_FILE_BYTES))
  const root =
    readPemOption(given, 'root', 'certificate') ??
    (await callManager<CaAnswer>(await target(), encodeRequest(readCa, {}))).certificate
  yield await verifySignedReceipts(text, root, readStringOption(given, 'after'))
}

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
    ['--after HASH', 'the hash from an earlier check, which this history has to contain'],
    ['--root FILE', "the cluster's root certificate; the manager is asked for it unless given"],
  ],
  isLocal: true,
  ask: (_input, { given }) => ({
    parts: async function* (target) {
      const file = readStringOption(given, 'verify')
      if (file === undefined && (given.options['after'] ?? given.options['root']) !== undefined)
        throw new ClusterError('USAGE', '--after and --root belong to --verify FILE; name the file')
      yield* file === undefined
        ? streamFromManager(await target(), encodeRequest(signReceipts, {}))
        : verifyReceiptsFile(given, file, target)
    },
  }),
  show: (line, style) => {
    if ('number' in line) return formatSecretReceipt(line, style)
    if (!('managerId' in line)) return ''
    const { first, last, managerId, signedAt, hash } = line
    return `unchanged: receipts ${first} to ${last}, signed by manager ${managerId} at ${style.instant(signedAt)}\n${hash}\n`
  },
  to: () => 'stdout',
})
