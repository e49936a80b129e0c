import {
  ClusterError,
  nextChainHash,
  type Receipt,
  type ReceiptsCheck,
  type ReceiptsFileHeader,
  type ReceiptsFileSignature,
  toTerminalSafeJson,
} from '@leastwise/contract'
import { type ClusterId, IdentityError, parseClusterId } from '@leastwise/identity'
import type { ManagerIdentity } from '../keys/manager-keys.ts'
import { signStatement, verifySignedByManagerCertificate } from '../keys/signed-statements.ts'
import { encodePlainData } from '../state/log/plain-data.ts'
import { listStoredReceipts, type ReceiptsState } from '../state/parts/receipt-book.ts'

const RECEIPTS_SIGNATURE_LABEL = 'leastwise receipts v1'

const encodeSignedFields = (
  { clusterId, first, before }: ReceiptsFileHeader,
  { signedAt, last, hash }: Pick<ReceiptsFileSignature, 'hash' | 'last' | 'signedAt'>,
): Uint8Array => encodePlainData([RECEIPTS_SIGNATURE_LABEL, { clusterId, first, before, signedAt, last, hash }])

/** Yields the lines of a receipts file. The last line holds the manager's signature. */
export function* generateSignedReceiptLines(
  book: ReceiptsState,
  {
    clusterId,
    identity,
    now,
  }: { readonly clusterId: string; readonly identity: ManagerIdentity; readonly now: number },
): Generator<Receipt | ReceiptsFileHeader | ReceiptsFileSignature, void, void> {
  const head = { clusterId, first: book.first, before: book.before }
  yield head
  let hash = book.before
  for (const receipt of listStoredReceipts(book)) {
    hash = nextChainHash(hash, JSON.stringify(receipt))
    yield receipt
  }
  const chain = { signedAt: now, last: book.next - 1, hash }
  const { signature, chain: certificates } = signStatement(encodeSignedFields(head, chain), identity)
  yield { ...chain, signature: Buffer.from(signature).toString('base64'), certificates }
}

const receiptsAlteredError = (what: string): ClusterError =>
  new ClusterError('RECEIPTS_ALTERED', `${what}; this is not the file that a manager has written`)

/**
 * Parses a line of a receipts file. The line must be formatted exactly as a manager formats it. Any other JSON
 * formatting of the same data means that the file was edited.
 */
function parseReceiptLine(text: string, number: number): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text)
    const isAsWritten = JSON.stringify(value) === text || toTerminalSafeJson(value) === text
    if (typeof value === 'object' && value !== null && isAsWritten) return value as Readonly<Record<string, unknown>>
  } catch {
    // The parse error is ignored, and the error below is thrown instead.
  }
  throw receiptsAlteredError(`line ${number} is damaged or was written anew`)
}

const readStringField = (line: Readonly<Record<string, unknown>>, name: string): string => {
  const value = line[name]
  return typeof value === 'string' ? value : ''
}

function readClusterId(head: Readonly<Record<string, unknown>>): ClusterId {
  try {
    return parseClusterId(readStringField(head, 'clusterId'))
  } catch (error) {
    if (error instanceof IdentityError) throw receiptsAlteredError('the first line names no cluster')
    throw error
  }
}

/**
 * Verifies a file of receipts: every line, the hash chain of the lines, and the signature. The signer must be a manager
 * of the cluster whose root is in `trustBundle`.
 *
 * @param known - The hash from an earlier file. This file's hash chain must contain that hash. The signature alone
 * would not reveal that a manager has rewritten earlier receipts.
 * @throws ClusterError `RECEIPTS_ALTERED`
 */
export async function verifySignedReceipts(text: string, trustBundle: string, known?: string): Promise<ReceiptsCheck> {
  // Editors and Windows may add a byte order mark and change the line endings.
  const lines = text.replace(/^\uFEFF/, '').split(/\r?\n/)
  while (lines.at(-1) === '') lines.pop()
  if (lines.length < 2) throw receiptsAlteredError('there are no signed receipts in the file')
  const [head = {}, ...rest] = lines.map((line, at) => parseReceiptLine(line, at + 1))
  const seal = rest.pop() ?? {}
  const [clusterId, first, before] = [readClusterId(head), Number(head['first']), readStringField(head, 'before')]
  let hash = before
  let isKnown = known === undefined || known === before
  for (const [at, receipt] of rest.entries()) {
    if (receipt['number'] !== first + at) throw receiptsAlteredError(`before line ${at + 2} a receipt is missing`)
    hash = nextChainHash(hash, JSON.stringify(receipt))
    isKnown ||= known === hash
  }
  if (!isKnown)
    throw new ClusterError(
      'RECEIPTS_ALTERED',
      'this history does not go on from the hash that you gave: it was changed, the manager was restored from an earlier backup, or that hash is older than what is kept',
    )
  const chain = { signedAt: Number(seal['signedAt']), last: Number(seal['last']), hash: readStringField(seal, 'hash') }
  if (chain.hash !== hash || chain.last !== first + rest.length - 1)
    throw receiptsAlteredError('a receipt was changed or is missing, or the end of the file')
  const statement = Number.isSafeInteger(chain.signedAt)
    ? encodeSignedFields({ clusterId, first, before }, chain)
    : null
  const manager =
    statement === null
      ? null
      : await verifySignedByManagerCertificate(
          {
            statement,
            signature: Buffer.from(readStringField(seal, 'signature'), 'base64'),
            chain: readStringField(seal, 'certificates'),
          },
          { trustBundle, clusterId, now: chain.signedAt },
        )
  if (manager === null)
    throw new ClusterError(
      'RECEIPTS_ALTERED',
      'no manager of this cluster has signed the file; if its root has changed since, name the former one with --root',
    )
  return { clusterId, first, before, ...chain, managerId: manager.nodeId }
}
