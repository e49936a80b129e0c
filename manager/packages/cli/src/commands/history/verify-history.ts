import { type CaAnswer, decodeTextFile, encodeRequest, type ReceiptsCheck, readCa } from '@leastwise/contract'
import { callManager } from '@leastwise/operator'
import { type ClientSideCall, type OutputStyle, type ParsedArguments, readStringOption } from '../../flags/command.ts'

/** Large enough for all receipts or audit records that a manager keeps. */
const MAX_HISTORY_FILE_BYTES = 256 * 1024 * 1024

export const ROOT_FLAG = [
  '--root FILE',
  "the cluster's root certificate; the manager is asked for it unless given",
] as const

/** Verifies an exported file of receipts or audit records, with the flags `--root` and `--after`. */
export async function* verifyHistoryFile(
  kind: 'audit' | 'receipts',
  given: ParsedArguments,
  file: string,
  target: Parameters<ClientSideCall['parts']>[0],
): AsyncGenerator<ReceiptsCheck, void, void> {
  const [{ readPemOption }, { readLimitedFile }, { verifySignedHistory }] = await Promise.all([
    import('../../flags/file-flags.ts'),
    import('@leastwise/contract/read-file'),
    import('@leastwise/manager/signed-history'),
  ])
  const what = kind === 'audit' ? 'the file of audit records' : 'the file of receipts'
  const text = decodeTextFile(readLimitedFile(file, what, MAX_HISTORY_FILE_BYTES), what)
  const root =
    readPemOption(given, 'root', 'certificate') ??
    (await callManager<CaAnswer>(await target(), encodeRequest(readCa, {}))).certificate
  yield await verifySignedHistory(kind, text, root, readStringOption(given, 'after'))
}

export const formatHistoryCheck = (
  noun: string,
  { first, last, managerId, signedAt, hash }: ReceiptsCheck,
  { instant }: OutputStyle,
): string => `unchanged: ${noun} ${first} to ${last}, signed by manager ${managerId} at ${instant(signedAt)}\n${hash}\n`
