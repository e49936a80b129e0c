// Implements `createPublisher` and `openPublisher`. A publisher is the operator's tool that signs work.
//
// Its directory has the private keys in `keys`, and the signed metadata in `public`. The file `keys/seen` remembers the
// root and the versions that this operator has seen.

import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { copySettings } from '@leastwise/base'
import { followRenewals } from '@leastwise/base/node'
import { POLICY_NAME } from '../admit/policy.ts'
import { TrustError } from '../errors.ts'
import { MAX_ROOT_BYTES } from '../limits.ts'
import { emptyBody, emptyTargets, type Keyholders, withHolders, withTargets } from '../publish/bodies.ts'
import { encodeSeen } from '../verify/seen.ts'
import { readPinnedRoot } from '../verify/walk-roots.ts'
import { readBounded } from './bounded-read.ts'
import { checkFreshMs } from './edition.ts'
import type { PublicationExchange } from './exchange.ts'
import { fileMemory } from './file-memory.ts'
import { dialect } from './publication.ts'
import { workshop } from './publisher.ts'
import { whileLocked } from './publisher-lock.ts'
import type { Publisher, PublisherOptions } from './publisher-types.ts'
import type { Sealer } from './sealed/sealer-types.ts'
import { signingKeys } from './signing-keys.ts'
import { policyTarget } from './work-to-sign.ts'

function checkPublisherOptions({ freshMs, manager }: PublisherOptions): void {
  checkFreshMs(freshMs)
  if (manager !== undefined && typeof (manager as Partial<typeof manager> | null)?.syncPublication !== 'function')
    throw new TypeError('the option manager has to be the result of openManager or connectManager')
}

/** The creation of a repository writes this file last. */
const hasSeenFile = async (directory: string): Promise<boolean> =>
  (await fileMemory(join(directory, 'keys', 'seen')).load()) !== null

const existsError = (): TrustError =>
  new TrustError('STATE_EXISTS', 'this directory has a repository already; use it, or give another directory')

async function createRepository(options: PublisherOptions): Promise<Publisher & Sealer & PublicationExchange> {
  const { directory, wrapper, signers = [] } = options
  const hasPublication = (await readBounded(join(directory, 'public', 'root.json'), MAX_ROOT_BYTES)) !== null
  if (hasPublication || (await hasSeenFile(directory))) throw existsError()

  const keys = signingKeys(join(directory, 'keys'), wrapper, signers)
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
  // `workshop` creates the publisher, and also gives the internal step that signs and writes a publication.
  const { publisher, submitEdits } = workshop(options)
  // The null says that there is no earlier publication.
  await submitEdits(edits, null)
  return publisher
}

/**
 * Creates a repository of signed work in a directory, and returns its publisher. It generates the signing keys and the
 * first root. The initial policy allows all work that the top role, `targets`, signs.
 *
 * @throws {@link TrustError} `STATE_EXISTS` if the directory already holds a repository. Of two calls at once, one
 *   gets this error.
 */
export async function createPublisher(options: PublisherOptions): Promise<Publisher & Sealer & PublicationExchange> {
  // The application cannot change the copied settings later, except that it may renew its `credentials` in place.
  const copied = followRenewals(copySettings(options), options, 'credentials')
  const { directory } = copied
  checkPublisherOptions(copied)
  await mkdir(directory, { recursive: true })
  await mkdir(join(directory, 'keys'), { recursive: true, mode: 0o700 })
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
        ? 'the trust directory has a publication, but no file keys/seen; copy the folder keys from another operator'
        : 'the trust directory has no repository; give the right directory, or make one first',
    )
  const { bytes } = readPinnedRoot(root, dialect)
  await mkdir(join(directory, 'keys'), { recursive: true, mode: 0o700 })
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
  const copied = followRenewals(copySettings(options), options, 'credentials')
  const { directory, root } = copied
  checkPublisherOptions(copied)
  // With the lock, this call waits for another process that is creating the repository.
  if (!(await hasSeenFile(directory)))
    await whileLocked(join(directory, 'keys'), async () => await pinRootIfNew(directory, root))
  return workshop(copied).publisher
}
