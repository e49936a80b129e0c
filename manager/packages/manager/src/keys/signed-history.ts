import { decodeBase64 } from '@leastwise/base'
import {
  ClusterError,
  nextChainHash,
  type ReceiptsCheck,
  type ReceiptsFileHeader,
  type ReceiptsFileSignature,
  toTerminalSafeJson,
} from '@leastwise/contract'
import { type ClusterId, parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { encodePlainData } from '../state/log/plain-data.ts'
import { MAX_AUDIT_RECORDS } from '../state/parts/audit-trail.ts'
import type { ManagerIdentity } from './manager-keys.ts'
import { signStatement, verifySignedByManagerCertificate } from './signed-statements.ts'

/** The histories that a manager exports. The signature covers the label, so no file can pass for the other kind. */
const HISTORIES = {
  receipts: { label: 'leastwise receipts v1', code: 'RECEIPTS_ALTERED', noun: 'receipt' },
  audit: { label: 'leastwise audit v1', code: 'AUDIT_ALTERED', noun: 'record' },
} as const

const HEADER_FIELD_COUNT = 3
const SIGNATURE_FIELD_COUNT = 5

type HistoryKind = keyof typeof HISTORIES

const encodeSignedFields = (
  kind: HistoryKind,
  { clusterId, first, before }: ReceiptsFileHeader,
  { signedAt, last, hash }: Pick<ReceiptsFileSignature, 'hash' | 'last' | 'signedAt'>,
): Uint8Array => encodePlainData([HISTORIES[kind].label, { clusterId, first, before, signedAt, last, hash }])

/** Yields the lines of an exported file. The last line holds the manager's signature. */
export function* generateSignedHistory<Entry>(
  kind: HistoryKind,
  book: { readonly first: number; readonly next: number; readonly before: string },
  entries: Iterable<Entry>,
  {
    clusterId,
    identity,
    now,
  }: { readonly clusterId: string; readonly identity: ManagerIdentity; readonly now: number },
): Generator<Entry | ReceiptsFileHeader | ReceiptsFileSignature, void, void> {
  const head = { clusterId, first: book.first, before: book.before }
  yield head
  let hash = book.before
  for (const entry of entries) {
    hash = nextChainHash(hash, JSON.stringify(entry))
    yield entry
  }
  const chain = { signedAt: now, last: book.next - 1, hash }
  const { signature, chain: certificates } = signStatement(encodeSignedFields(kind, head, chain), identity)
  yield { ...chain, signature: Buffer.from(signature).toString('base64'), certificates }
}

const alteredError = (kind: HistoryKind, what: string): ClusterError =>
  new ClusterError(HISTORIES[kind].code, `${what}; this is not the file that a manager has written`)

/**
 * Parses a line of an exported file. The line must be formatted exactly as a manager formats it. Any other JSON
 * formatting of the same data means that the file was edited.
 */
function parseLine(kind: HistoryKind, text: string, number: number): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text)
    const isAsWritten = JSON.stringify(value) === text || toTerminalSafeJson(value) === text
    if (typeof value === 'object' && value !== null && isAsWritten) return value as Readonly<Record<string, unknown>>
  } catch {
    // The parse error is ignored, and the error below is thrown instead.
  }
  if (text.trim() === '') throw alteredError(kind, `line ${number} is empty`)
  throw alteredError(kind, `line ${number} is damaged, or a program has reformatted or compressed it`)
}

const readStringField = (line: Readonly<Record<string, unknown>>, name: string): string => {
  const value = line[name]
  return typeof value === 'string' ? value : ''
}

/** Returns NaN for anything but a whole number. So `"1"`, `true` and `[1]` cannot stand in for a signed 1. */
const readIntegerField = (line: Readonly<Record<string, unknown>>, name: string): number => {
  const value = line[name]
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : Number.NaN
}

function readClusterId(kind: HistoryKind, head: Readonly<Record<string, unknown>>): ClusterId {
  try {
    return parseClusterId(readStringField(head, 'clusterId'))
  } catch (error) {
    if (error instanceof IdentityError) throw alteredError(kind, 'the first line names no cluster')
    throw error
  }
}

/** A root from a variable or from Windows has other line ends. Text without a root is kept, and verifies nothing. */
function toCanonicalPem(trustBundle: string): string {
  try {
    return pemInFile('root certificate', trustBundle)
  } catch {
    return trustBundle
  }
}

/** Splits an exported file into its first line, its entries and the line with its signature. */
function parseFile(kind: HistoryKind, text: string) {
  const { code, noun } = HISTORIES[kind]
  // Editors and Windows may add a byte order mark and change the line endings.
  const content = text.replace(/^\uFEFF/, '').trimEnd()
  if (!content.includes('\n') && !content.startsWith('{"number":'))
    throw alteredError(kind, `there are no signed ${noun}s in the file`)
  // Each line is checked before the next one is cut out, so that a wrong file is refused at its first line.
  const [head = {}, ...rest] = Array.from(content.matchAll(/([^\n]*)\n|([^\n]+)/g), ([, line, last = ''], at) =>
    parseLine(kind, line?.replace(/\r$/, '') ?? last, at + 1),
  )
  const seal = rest.pop() ?? {}
  if (!('signature' in seal))
    throw new ClusterError(
      code,
      'clusterId' in head
        ? 'the file does not end with a signature, so it was cut off or extended; export it again'
        : 'the file has no signature, so it cannot be checked; an export is not signed if the operator has --own-zone-only, or if a flag selects or follows',
    )
  const end = rest.findIndex((line) => 'signature' in line)
  if (end >= 0) throw new ClusterError(code, `an export ends at line ${end + 2}; give each export its own file`)
  // The signature does not cover further fields. With them, one of these lines could pass for an entry.
  if (Object.keys(head).length > HEADER_FIELD_COUNT || Object.keys(seal).length > SIGNATURE_FIELD_COUNT)
    throw alteredError(kind, 'the first or the last line has fields that are not signed')
  return { head, rest, seal }
}

/** @param last - The number of the entry with the known hash. Without it, a gap and a change look the same. */
function notContinuedError(kind: HistoryKind, first: number, end: number, last: number | null): ClusterError {
  const { code, noun } = HISTORIES[kind]
  if (last !== null && last + 1 < first)
    return new ClusterError(
      'RECORDS_DROPPED',
      `the manager no longer keeps the ${noun}s ${last + 1} to ${first - 1}, or hides them from this operator, so this file cannot be compared with the earlier one; export more often`,
    )
  const causes = 'the history was changed, or the manager was restored from an earlier backup'
  // A zone's export may be cut short. A full history always lacks its start, and there a change must raise the alarm.
  const mayBeCut = kind === 'audit' && end - first < MAX_AUDIT_RECORDS / 2
  if (last === null && first > 1)
    return new ClusterError(
      mayBeCut ? 'RECORDS_DROPPED' : code,
      `this history cannot be compared with the hash that you gave. That hash may be older than ${noun} ${first}, with which the file begins. Otherwise ${causes}; to find out, give LAST:HASH of the earlier check`,
    )
  return new ClusterError(code, `this history does not go on from the hash that you gave: ${causes}`)
}

/**
 * Verifies an exported file: every line, the hash chain of the lines, and the signature. The signer must be a manager
 * of the cluster whose root is in `trustBundle`.
 *
 * @param after - The hash from an earlier file. This file's hash chain must contain that hash. The signature alone
 * would not reveal that a manager has rewritten earlier entries. `LAST:HASH` also gives the last number of that file.
 * @throws ClusterError `RECEIPTS_ALTERED`, `AUDIT_ALTERED`, `RECORDS_DROPPED`
 */
export async function verifySignedHistory(
  kind: HistoryKind,
  text: string,
  trustBundle: string,
  after?: string,
): Promise<ReceiptsCheck> {
  const { code, noun } = HISTORIES[kind]
  const { head, rest, seal } = parseFile(kind, text)
  const clusterId = readClusterId(kind, head)
  const [first, before] = [readIntegerField(head, 'first'), readStringField(head, 'before')]
  const [, last, known] = after === undefined ? [] : (/^(?:(\d{1,15}):)?(.*)$/s.exec(after.trim().toLowerCase()) ?? [])
  let hash = before
  let isKnown = known === undefined || known === before
  for (const [at, entry] of rest.entries()) {
    if (entry['number'] !== first + at) throw alteredError(kind, `before line ${at + 2} a ${noun} is missing`)
    hash = nextChainHash(hash, JSON.stringify(entry))
    isKnown ||= known === hash
  }
  const chain = {
    signedAt: readIntegerField(seal, 'signedAt'),
    last: readIntegerField(seal, 'last'),
    hash: readStringField(seal, 'hash'),
  }
  if (chain.hash !== hash || chain.last !== first + rest.length - 1)
    throw alteredError(kind, `a ${noun} was changed or is missing, or a program has sorted its fields`)
  // The decoder of Node.js would skip text that was added to the signature.
  const signature = decodeBase64(readStringField(seal, 'signature'))
  const manager =
    signature === null || Number.isNaN(chain.signedAt)
      ? null
      : await verifySignedByManagerCertificate(
          {
            statement: encodeSignedFields(kind, { clusterId, first, before }, chain),
            signature,
            chain: readStringField(seal, 'certificates'),
          },
          { trustBundle: toCanonicalPem(trustBundle), clusterId, now: chain.signedAt },
        )
  if (manager === null)
    throw new ClusterError(
      code,
      'no manager of this cluster has signed the file; if its root has changed since, name the former one with --root',
    )
  if (!isKnown) throw notContinuedError(kind, first, chain.last, last === undefined ? null : Number(last))
  return { clusterId, first, before, ...chain, managerId: manager.nodeId }
}
