// Implements `createPublisher` and `openPublisher`. A publisher is the operator's tool that signs work.
//
// Its directory has the private keys in `keys`, and the signed metadata in `public`. The file `keys/seen` remembers the
// root and the versions that this operator has seen.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import {
  ANYTHING,
  BYTES,
  copySettings,
  DIRECTORY,
  FUNCTION,
  having,
  limit,
  listOf,
  optional,
  type Rules,
  readOptions,
} from '@leastwise/base'
import { followRenewals } from '@leastwise/mtls/follow-renewals.ts'
import { POLICY_NAME } from '../../admit/policy.ts'
import { TrustError } from '../../errors.ts'
import { MAX_ROOT_BYTES } from '../../limits.ts'
import { emptyBody, emptyTargets, type Keyholders, withHolders, withTargets } from '../../publish/bodies.ts'
import { encodeSeen } from '../../verify/seen.ts'
import { readPinnedRoot } from '../../verify/walk-roots.ts'
import { fileMemory } from '../checking/file-memory.ts'
import { checkFreshMs } from '../publications/edition.ts'
import type { PublicationExchange } from '../publications/exchange.ts'
import { dialect, readPublication } from '../publications/publication.ts'
import { createFolder } from '../publications/publisher-files.ts'
import { type SigningKeys, signingKeys } from '../publications/signing-keys.ts'
import type { Sealer } from '../sealed/sealer-types.ts'
import { readBounded } from '../sources/bounded-read.ts'
import { checkCredentials } from '../sources/credentials.ts'
import { directorySource } from '../sources/sources.ts'
import { refuseUnfitPlace } from '../unfit-place.ts'
import { workshop } from './publisher.ts'
import { whileLocked } from './publisher-lock.ts'
import type { Publisher, PublisherOptions } from './publisher-types.ts'
import { policyTarget } from './work-to-sign.ts'

type OpeningOptions = PublisherOptions & { readonly root?: Uint8Array }

const OPTIONS: Rules<PublisherOptions> = {
  directory: DIRECTORY,
  wrapper: having('wrap', 'a key wrapper, such as a result of passphraseWrapper'),
  signers: optional(listOf('a list of signers', having('sign', 'a signer'))),
  credentials: ANYTHING,
  freshMs: ANYTHING,
  manager: limit(having('syncPublication', 'the result of openManager or connectManager')),
  now: optional(FUNCTION),
  onWarning: optional(FUNCTION),
}
const OPENING_OPTIONS: Rules<OpeningOptions> = /* @__PURE__ */ (() => ({ ...OPTIONS, root: optional(BYTES) }))()

/** The application cannot change the copied options later, except that it may renew its `credentials` in place. */
function readPublisherOptions(call: string, given: OpeningOptions, rules: Rules<PublisherOptions>): OpeningOptions {
  const options = readOptions<PublisherOptions>(call, copySettings(given), rules)
  checkFreshMs(options.freshMs)
  checkCredentials(call, options.credentials)
  return followRenewals(options, given, 'credentials')
}

/** The creation of a repository writes this file last. */
const hasSeenFile = async (directory: string): Promise<boolean> =>
  (await fileMemory(join(directory, 'keys', 'seen')).load()) !== null

const existsError = (): TrustError =>
  new TrustError('STATE_EXISTS', 'this directory has a repository already; use it, or give another directory')

/**
 * Finishes a creation that has written its publication, but not the file `keys/seen`. Any other publication is refused:
 * it may be a copy from another operator, whose root nobody has confirmed, or it may be older than a lost `keys/seen`.
 */
async function finishCreation(directory: string, rootBytes: Uint8Array, keys: SigningKeys): Promise<void> {
  const source = directorySource(join(directory, 'public'))
  const publication = await readPublication(source, { root: rootBytes, versions: new Map() }).catch(() => null)
  if (publication === null) throw existsError()
  const { root } = publication.root
  const isFirstPublication = [root.version, ...publication.versions.values()].every((version) => version === 1)
  if (!isFirstPublication) throw existsError()
  for (const keyId of root.roles.root.keys.keys()) {
    const signer = await keys.find(keyId)
    if (signer === null) throw existsError()
  }
  const seen = { root: publication.root.bytes, versions: publication.versions, time: 0, files: new Map() }
  await fileMemory(join(directory, 'keys', 'seen')).save(encodeSeen(seen))
}

async function createRepository(options: PublisherOptions): Promise<Publisher & Sealer & PublicationExchange> {
  const { directory, wrapper } = options
  if (await hasSeenFile(directory)) throw existsError()
  // A creation uses only keys that it has generated in this directory.
  const keys = signingKeys(join(directory, 'keys'), wrapper, [])
  // `workshop` creates the publisher, and also gives the internal step that signs and writes a publication.
  const { publisher, submitEdits } = workshop(options)
  const publishedRoot = await readBounded(join(directory, 'public', 'root.json'), MAX_ROOT_BYTES)
  if (publishedRoot !== null) {
    await finishCreation(directory, publishedRoot, keys)
    return publisher
  }

  const holder = async (): Promise<Keyholders> => ({ keys: [await keys.create()], threshold: 1 })
  // The root and the list of work each get a key. The two roles that a timer may renew share a third one.
  const [rootHolders, targetsHolders, timerHolders] = [await holder(), await holder(), await holder()]
  let root = emptyBody('root', { consistent_snapshot: true, keys: {}, roles: {} })
  for (const [role, holders] of [
    ['root', rootHolders],
    ['targets', targetsHolders],
    ['snapshot', timerHolders],
    ['timestamp', timerHolders],
  ] as const)
    root = withHolders(root, role, holders)
  const targets = withTargets(emptyTargets(), [[POLICY_NAME, policyTarget({ rules: [{ signers: ['targets'] }] })]])
  const edits = new Map([
    ['root', root],
    ['targets', targets],
  ])
  // The null says that there is no earlier publication.
  await submitEdits(edits, null)
  return publisher
}

/**
 * Creates a repository of signed work in a directory, and returns its publisher. It generates the signing keys and the
 * first root. The initial policy allows all work that the top role, `targets`, signs. After an interruption, as by a
 * full disk, repeat the call.
 *
 * @throws {@link TrustError} `STATE_EXISTS` if the directory already holds a repository. Of two calls at once, one
 *   gets this error. `STATE_FAILED` if the directory cannot be written.
 */
export async function createPublisher(options: PublisherOptions): Promise<Publisher & Sealer & PublicationExchange> {
  const copied = readPublisherOptions('createPublisher', options, OPTIONS)
  const { directory } = copied
  refuseUnfitPlace(directory)
  await createFolder(directory)
  await createFolder(join(directory, 'keys'), 0o700)
  // A finished repository is refused without the lock, whose file would wake a watcher of the directory.
  if (await hasSeenFile(directory)) throw existsError()
  // Of two calls at once, the later one then finds the repository of the earlier one.
  return await whileLocked(join(directory, 'keys'), async () => await createRepository(copied))
}

async function pinRootIfNew(directory: string, root: Uint8Array | undefined): Promise<void> {
  const memory = fileMemory(join(directory, 'keys', 'seen'))
  if ((await memory.load()) !== null) return
  if (root === undefined)
    throw new TrustError(
      'STATE_LOST',
      existsSync(join(directory, 'public', 'root.json'))
        ? 'the trust directory has a publication, but no file keys/seen; if its creation was interrupted, repeat that, and otherwise copy the folder keys from another operator'
        : 'the trust directory has no repository; give the right directory, or make one first',
    )
  const { bytes } = readPinnedRoot(root, dialect)
  await createFolder(join(directory, 'keys'), 0o700)
  // This operator has seen nothing but the root so far.
  await memory.save(encodeSeen({ root: bytes, versions: new Map(), time: 0, files: new Map() }))
}

/**
 * Opens the publisher of a repository that {@link createPublisher} has made, on this machine or on that of another
 * operator.
 *
 * @param options - On another operator's machine, the first call needs `root`. That is the file `root.json`, received
 *   directly from the operator who created the repository.
 * @throws {@link TrustError} `STATE_LOST` if this operator has no repository in the directory, and `root` is missing.
 */
export async function openPublisher(
  options: PublisherOptions & { readonly root?: Uint8Array },
): Promise<Publisher & Sealer & PublicationExchange> {
  const copied = readPublisherOptions('openPublisher', options, OPENING_OPTIONS)
  const { directory, root } = copied
  // Only a call with `root` creates the directory.
  if (root !== undefined) refuseUnfitPlace(directory)
  // With the lock, this call waits for another process that is creating the repository.
  if (!(await hasSeenFile(directory)))
    await whileLocked(join(directory, 'keys'), async () => await pinRootIfNew(directory, root))
  return workshop(copied).publisher
}
