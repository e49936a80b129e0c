// Implements `openWorkCheck`, for a worker that must not believe its server. It connects three things:
//
// - The trust keeps the operators' signed metadata fresh. A repository is one verified version of that metadata.
// - `admit` decides whether the repository allows a piece of work.
// - The reader key names the worker's zone, and decrypts the sealed secrets, which are encrypted for that zone.

import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { resolve } from 'node:path'
import {
  checkArgument,
  copyArgument,
  copyData,
  DIRECTORY,
  FUNCTION,
  isBytes,
  isThenable,
  listOf,
  OBJECT,
  optional,
  POSITIVE_WHOLE_NUMBER,
  plainClassOf,
  type Rule,
  type Rules,
  readOptions,
  STRING,
  STRING_OR_BYTES,
} from '@leastwise/base'
import { waitAtMost } from '@leastwise/base/node/clock.ts'
import { admit, type Denial, type Verdict } from '../../admit/admit.ts'
import { TrustError } from '../../errors.ts'
import { checkInstant, type Repository } from '../../verify/repository.ts'
import { openReaderKey, type ReaderKey } from '../sealed/reader-key.ts'
import { refuseUnfitPlace } from '../unfit-place.ts'
import { openRefreshedTrust, type RefreshedTrust } from './refreshed-trust.ts'
import type { CheckedWork, WorkCheck, WorkCheckOptions, WorkToCheck } from './work-check-types.ts'

type Files = CheckedWork['files']

/** The SHA-256 digests (hex) of files on this machine, by path. */
type FileDigests = Readonly<Record<string, string>>

interface Parts {
  readonly trust: RefreshedTrust
  readonly reader: ReaderKey
}

interface Request {
  readonly work: WorkToCheck
  readonly sealedFiles: Files
  /** Present if the work runs already: the signed files on this machine, as they were at its start. */
  readonly digestsAtStart?: FileDigests
}

interface OpenedWork extends Omit<CheckedWork, 'recheck'> {
  readonly digests: FileDigests
}

/** How long work that the known signatures allow waits for newer ones. */
const PATIENCE_MS = 5000
const MAX_REASONS = 5
/** The server chooses most subjects of a refusal, and the message goes to a log. */
const PRINTABLE_SUBJECT = /^[\w .:@/-]{1,100}$/

const SEALED_FILES: Rule = {
  expected: 'a Map of bytes',
  test: (files) =>
    OBJECT.test(files) && plainClassOf(files as object) === 'Map' && [...(files as Files).values()].every(isBytes),
}
/** A promise or a `Map` has no fields, so the work would seem to have no variables. */
const OBJECT_OF_STRINGS: Rule = {
  expected: 'an object of strings',
  test: (value) =>
    OBJECT.test(value) &&
    !(Symbol.iterator in (value as object)) &&
    !isThenable(value) &&
    Object.values(value as object).every((member) => STRING.test(member)),
}
const OPTIONS: Rules<WorkCheckOptions> = { readerKey: STRING_OR_BYTES, directory: DIRECTORY, source: OBJECT }
/** The types of the work are checked first, because `admit` would take the text '60000' for the signed number. */
const WORK: Rules<WorkToCheck> = {
  command: listOf('a list of strings', STRING),
  env: optional(OBJECT_OF_STRINGS),
  sealed: optional(OBJECT_OF_STRINGS),
  timeoutMs: optional(POSITIVE_WHOLE_NUMBER),
}

/** Copies only the files that the work names, because the server chooses how many others there are. */
function copySealedFiles(call: string, { sealed = {} }: WorkToCheck, sealedFiles: Files): Files {
  checkArgument(call, 'sealedFiles', sealedFiles, SEALED_FILES)
  return copyData(new Map([...sealedFiles].filter(([fileName]) => Object.hasOwn(sealed, fileName))))
}

function describeReason({ code, subject }: Denial): string {
  const isPrintable = subject !== null && PRINTABLE_SUBJECT.test(subject)
  return isPrintable ? `${code} (${subject})` : code
}

function refusal(reasons: readonly Denial[], refreshFailure: Error | undefined): TrustError {
  const firstReasons = reasons.slice(0, MAX_REASONS).map(describeReason)
  const message = `the operators have not signed this work: ${firstReasons.join(', ')}`
  if (refreshFailure === undefined) return new TrustError('WORK_REFUSED', message)
  return new TrustError('WORK_REFUSED', `${message}; the last refresh has failed: ${refreshFailure.message}`, {
    cause: refreshFailure,
  })
}

async function hashFile(path: string): Promise<string | null> {
  // Without `O_NONBLOCK`, a pipe in the file's place would block the call.
  await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
  const stats = await file.stat()
  if (!stats.isFile()) return null
  const hash = createHash('sha256')
  for await (const chunk of file.createReadStream({ autoClose: false })) hash.update(chunk as Uint8Array)
  return hash.digest('hex')
}

/** A path that is no readable file is left out, so `admit` refuses the work that needs it. */
async function hashFiles(paths: readonly string[]): Promise<FileDigests> {
  const digests = new Map<string, string>()
  for (const path of new Set(paths)) {
    const digest = await hashFile(path).catch(() => null)
    if (digest !== null) digests.set(path, digest)
  }
  return Object.fromEntries(digests)
}

/** Asks `admit`. If the work is signed together with files on this machine, it reads those, and asks again. */
async function admitWork(
  repository: Repository,
  { work: { command, ...fields }, digestsAtStart }: Request,
  zone: string,
  now: number,
): Promise<{ readonly verdict: Verdict; readonly digests: FileDigests }> {
  const isRunning = digestsAtStart !== undefined
  const admitWith = (digests: FileDigests): Verdict =>
    admit(repository, { image: null, command, fields, wants: {}, files: digests, isRunning }, { zone }, now)
  const knownDigests = digestsAtStart ?? {}
  const verdict = admitWith(knownDigests)
  if (verdict.allowed) return { verdict, digests: knownDigests }
  // These paths come from the signatures, and not from the server.
  const unknownPaths = verdict.reasons.flatMap(({ code, subject }) => (code === 'FILE_UNKNOWN' ? (subject ?? []) : []))
  const digests = { ...(await hashFiles(unknownPaths)), ...knownDigests }
  return { verdict: admitWith(digests), digests }
}

/** Decides by the signatures that are known now. */
async function openWork({ trust, reader }: Parts, request: Request): Promise<OpenedWork> {
  const repository = trust.repository()
  const now = Date.now()
  // This throws if the metadata has expired, or the clock was set back.
  checkInstant(repository, now)
  // This stops a removed reader, and keeps a new worker from signatures that are older than its key.
  reader.check(repository)
  // The server chooses the zone of a certificate, so the zone comes from the key.
  const { verdict, digests } = await admitWork(repository, request, reader.zone, now)
  if (!verdict.allowed) throw refusal(verdict.reasons, trust.failure())

  // No value is opened unless all are signed.
  const decrypters = new Map<string, () => Promise<Uint8Array>>()
  for (const [fileName, secretName] of Object.entries(request.work.sealed ?? {})) {
    // A missing file counts as empty, and `verify` refuses it like any other wrong file.
    const sealedFile = request.sealedFiles.get(fileName) ?? new Uint8Array()
    decrypters.set(fileName, reader.verify(repository, secretName, sealedFile, now))
  }
  const files = new Map<string, Uint8Array>()
  for (const [fileName, decrypt] of decrypters) files.set(fileName, await decrypt())
  // The server may see the output if the work has no sealed secret, or if the operators have allowed that.
  return { files, digests, isOutputOpen: files.size === 0 || verdict.openOutput === true }
}

async function refreshAndOpenWork(parts: Parts, request: Request): Promise<OpenedWork> {
  const refreshed = parts.trust.refresh()
  await waitAtMost(refreshed, PATIENCE_MS)
  try {
    return await openWork(parts, request)
  } catch {
    // A refusal waits for a slow source, which may have a new signature.
    await refreshed
    return await openWork(parts, request)
  }
}

async function checkWork(parts: Parts, givenWork: WorkToCheck, givenFiles: Files): Promise<CheckedWork> {
  const { command, env = {}, sealed = {}, timeoutMs } = readOptions('check', givenWork, WORK)
  const timeLimit = timeoutMs === undefined ? {} : { timeoutMs }
  const work = { command: [...command], env: { ...env }, sealed: { ...sealed }, ...timeLimit }
  const sealedFiles = copySealedFiles('check', work, givenFiles)
  const { files, isOutputOpen, digests } = await refreshAndOpenWork(parts, { work, sealedFiles })
  const recheck: CheckedWork['recheck'] = async (nextFiles) => {
    const request = { work, sealedFiles: copySealedFiles('recheck', work, nextFiles), digestsAtStart: digests }
    const next = await refreshAndOpenWork(parts, request)
    if (isOutputOpen && !next.isOutputOpen)
      throw new TrustError('WORK_REFUSED', 'the work is not signed with openOutput any more; start it again')
    return next.files
  }
  return { files, isOutputOpen, recheck }
}

/**
 * Lets a worker run only work that its operators have signed, and open the sealed secrets of that work. Run exactly what
 * you have checked, and give the program only the result's `files`. The call does not wait for the source. It refreshes
 * the metadata once a minute, and emits a warning for each new failure.
 *
 * @throws {@link TrustError} `READER_KEY_INVALID`, `STATE_LOST`, `STATE_DAMAGED` or `STATE_FAILED`
 */
export async function openWorkCheck(options: WorkCheckOptions): Promise<WorkCheck> {
  const { readerKey, directory: givenDirectory, source } = readOptions('openWorkCheck', options, OPTIONS)
  checkArgument('openWorkCheck', 'source.fetch', source.fetch, FUNCTION)
  refuseUnfitPlace(givenDirectory)
  const directory = resolve(givenDirectory)
  const ownSource = copyArgument(source)
  const reader = await openReaderKey(readerKey)
  const trust = await openRefreshedTrust(reader.root, directory, ownSource)
  return {
    check: async (work, sealedFiles = new Map()) => await checkWork({ trust, reader }, work, sealedFiles),
    close: trust.close,
    [Symbol.asyncDispose]: trust.close,
  }
}
