// Signs a change in an operator's directory. With all signatures, the change becomes the next publication in the folder
// `public`. Otherwise it waits in the folder `draft`, until other operators have countersigned it.
//
// A publication is one version of all signed metadata. It has the format of The Update Framework (TUF), with one file
// for each role. People sign the root and the lists of work. The roles `snapshot` and `timestamp` are signed last, and
// show that the other files are fresh.
//
// A change passes through these forms, which `edition.ts` computes:
// 1. `Edits` are the new contents of some files.
// 2. A `Draft` has these contents with their next versions, and the signatures so far.
// 3. A `Publication` has all files, with a new snapshot and a new timestamp.
//
// Each step gets a `Desk`, which holds the present publication, the operator's keys and the time.
//
// There are two ways through the functions, one for a new change and one for a waiting draft:
//
//   change -> submitEdits -> publishOrSaveDraft -> tryToPublish -> signWithOwnKeys
//   countersign -----------> publishOrSaveDraft -> tryToPublish -> signWithOwnKeys

import { createSerialQueue } from '@leastwise/base'
import { TrustError } from '../../errors.ts'
import { findWarnings } from '../../publish/warnings.ts'
import { type Draft, draftId, readDraft, writeDraft } from '../publications/draft.ts'
import {
  complete,
  type Desk,
  type DraftFacts,
  draftOf,
  type Edits,
  factsOf,
  nextVersion,
  rolesOf,
  signDraft,
} from '../publications/edition.ts'
import type { PublicFolder } from '../publications/public-folder.ts'
import type { Publication } from '../publications/publication.ts'
import type { SigningKeys } from '../publications/signing-keys.ts'
import { readBesideOthers, whileLocked } from './publisher-lock.ts'
import { changeWarnings } from './publisher-warnings.ts'

/** The publisher's options, with their defaults, and the operator's keys. */
export interface PublisherSettings {
  readonly keys: SigningKeys
  readonly now: () => number
  readonly freshMs: number | undefined
  /** Reports an important warning: to `onWarning`, or else as a process warning. */
  readonly warn: (message: string) => void
  /** The application's listener. Only it gets the less important warnings. */
  readonly onWarning: ((message: string) => void) | undefined
}

/** This operator has signed the draft, but that is not enough. `facts` says which signatures it lacks. */
interface Unfinished {
  readonly status: 'lacks-signatures'
  readonly draft: Draft
  readonly facts: DraftFacts
}

type SigningResult = { readonly status: 'signed'; readonly publication: Publication } | Unfinished

type PublishingResult = { readonly status: 'published' } | Unfinished

/** What the public methods of a publisher return: the draft that waits for signatures, or null if none waits. */
type WaitingDraft = DraftFacts | null

export const waitingDraftOf = (result: PublishingResult): WaitingDraft =>
  result.status === 'published' ? null : result.facts

/** The calls that sign and publish. Only one of them may use the directory at a time. */
export interface Publishing {
  /** Runs `work` after all earlier work has ended. `change` and `countersign` call it themselves. */
  readonly inTurn: <Value>(work: () => Promise<Value>) => Promise<Value>
  /** Like `inTurn`, for work that only reads. It need not wait for other publishers, and may run twice. */
  readonly readInTurn: <Value>(work: () => Promise<Value>) => Promise<Value>
  /** Signs a draft with this operator's keys, and publishes it if that is enough. It never changes the folder `draft`. */
  readonly tryToPublish: (draft: Draft, desk: Desk) => Promise<PublishingResult>
  /** Signs the edits. Publishes them, or saves them as a draft. `published` is null before the first publication. */
  readonly submitEdits: (edits: Edits, published: Publication | null) => Promise<WaitingDraft>
  /** Submits the edits that `edit` returns for the present publication. It is refused while a draft waits. */
  readonly change: (edit: (published: Publication) => Edits | Promise<Edits>) => Promise<WaitingDraft>
  /** Adds this operator's signatures to the saved draft, and publishes it if that is enough. */
  readonly countersign: (id: string) => Promise<WaitingDraft>
  /**
   * Delays the saving of a new key until its change is signed. If the operator has forgotten to give the passphrase,
   * the signing then fails before the new key can be saved unencrypted.
   */
  readonly saveWhenSigned: (save: () => Promise<void>) => void
  /** Sets a check that runs before each publication is written, such as that a server has no newer one. */
  readonly beforePublishing: (check: (() => Promise<unknown>) | null) => void
}

/** What the steps of one publisher share. */
interface PublisherState {
  readonly publicFolder: PublicFolder
  readonly draftFolder: string
  readonly settings: PublisherSettings
  /** Each function saves one new key of the present change. */
  pendingKeySaves: (() => Promise<void>)[]
  checkBeforePublishing: (() => Promise<unknown>) | null
}

const NO_DRAFT: Draft = /* @__PURE__ */ new Map()

function deskFor({ settings }: PublisherState, published: Publication | null): Desk {
  const { keys, now } = settings
  return { published, keys, now: now() }
}

/** Tells the two results of `complete` apart. A publication has `files`, and a list of unsigned roles does not. */
const isPublication = (value: Publication | DraftFacts['roles']): value is Publication => 'files' in value

/** Adds all signatures for which this operator has the keys. It writes nothing. */
async function signWithOwnKeys(draft: Draft, desk: Desk, freshMs: number | undefined): Promise<SigningResult> {
  const signedDraft = await signDraft(draft, desk)
  const facts = factsOf(signedDraft, desk.published)
  const lacksSignatures = facts.roles.some(({ missing }) => missing !== 0)
  if (lacksSignatures) return { status: 'lacks-signatures', draft: signedDraft, facts }

  // `complete` adds the snapshot and the timestamp. If this operator cannot sign them, it returns those roles instead.
  const publicationOrUnsignedRoles = await complete(signedDraft, desk, freshMs)
  if (isPublication(publicationOrUnsignedRoles)) return { status: 'signed', publication: publicationOrUnsignedRoles }
  const roles = [...facts.roles, ...publicationOrUnsignedRoles]
  return { status: 'lacks-signatures', draft: signedDraft, facts: { ...facts, roles } }
}

async function saveNewKeys(state: PublisherState): Promise<void> {
  const saves = state.pendingKeySaves
  state.pendingKeySaves = []
  for (const save of saves) await save()
}

/**
 * Reports the problems of a new publication.
 *
 * - With the listener `onWarning`, the application gets all warnings about the publication and about the change.
 * - Without it, only those about the publication are emitted, as process warnings, and only if a role has expired.
 */
function warnOfPublication(publication: Publication, desk: Desk, { warn, onWarning }: PublisherSettings): void {
  const roles = rolesOf(publication)
  const hasListener = onWarning !== undefined
  const hasExpiredRole = roles.some(({ expires }) => expires <= desk.now)
  if (hasListener || hasExpiredRole) for (const warning of findWarnings(publication.top, roles, desk.now)) warn(warning)
  if (hasListener) for (const warning of changeWarnings(publication, desk)) onWarning(warning)
}

async function tryToPublish(state: PublisherState, draft: Draft, desk: Desk): Promise<PublishingResult> {
  const { publicFolder, settings } = state
  const signing = await signWithOwnKeys(draft, desk, settings.freshMs)
  if (signing.status === 'lacks-signatures') {
    // A change may create keys. The draft that now waits has their public halves, so the private ones must be saved.
    await saveNewKeys(state)
    return signing
  }
  const { checkBeforePublishing } = state
  await checkBeforePublishing?.()
  // The keys are saved after the check, so that a refused change leaves none behind. They are saved before the
  // publication, so that a crash cannot lose a key that is published.
  await saveNewKeys(state)
  await publicFolder.store(signing.publication, desk.published)
  warnOfPublication(signing.publication, desk, settings)
  return { status: 'published' }
}

/** Like {@link tryToPublish}, but saves an unfinished draft for the other operators, and removes a published one. */
async function publishOrSaveDraft(state: PublisherState, draft: Draft, desk: Desk): Promise<WaitingDraft> {
  const result = await tryToPublish(state, draft, desk)
  await writeDraft(state.draftFolder, result.status === 'published' ? NO_DRAFT : result.draft)
  return waitingDraftOf(result)
}

async function submitEdits(state: PublisherState, edits: Edits, published: Publication | null): Promise<WaitingDraft> {
  const desk = deskFor(state, published)
  return await publishOrSaveDraft(state, draftOf(edits, desk), desk)
}

async function change(state: PublisherState, edit: Parameters<Publishing['change']>[0]): Promise<WaitingDraft> {
  const savedDraft = await readDraft(state.draftFolder)
  if (savedDraft.size > 0)
    throw new TrustError(
      'DRAFT_WAITING',
      'another change waits for signatures; countersign it, or discard it by removing the folder draft',
    )
  const published = await state.publicFolder.read()
  try {
    const edits = await edit(published)
    return await submitEdits(state, edits, published)
  } finally {
    // The next change must not save the new keys of a change that has failed.
    state.pendingKeySaves = []
  }
}

async function countersign(state: PublisherState, id: string): Promise<WaitingDraft> {
  const published = await state.publicFolder.read()
  const draft = await readDraft(state.draftFolder)
  // If a role of the draft was published again in the meantime, the draft would undo that newer change.
  const hasNextVersions = [...draft].every(([role, { body }]) => body.get('version') === nextVersion(role, published))
  if (draft.size === 0 || draftId(draft) !== id || !hasNextVersions)
    throw new TrustError('DRAFT_CHANGED', 'no draft with this content can be published now; look at the present one')
  return await publishOrSaveDraft(state, draft, deskFor(state, published))
}

export function createPublishing(
  publicFolder: PublicFolder,
  draftFolder: string,
  keysFolder: string,
  settings: PublisherSettings,
): Publishing {
  const state: PublisherState = {
    publicFolder,
    draftFolder,
    settings,
    pendingKeySaves: [],
    checkBeforePublishing: null,
  }
  const enqueue = createSerialQueue()
  const inTurn: Publishing['inTurn'] = async (work) => await enqueue(() => whileLocked(keysFolder, work))
  return {
    inTurn,
    readInTurn: async (work) => await enqueue(() => readBesideOthers(keysFolder, work)),
    tryToPublish: (draft, desk) => tryToPublish(state, draft, desk),
    submitEdits: (edits, published) => submitEdits(state, edits, published),
    change: async (edit) => await inTurn(() => change(state, edit)),
    countersign: async (id) => await inTurn(() => countersign(state, id)),
    saveWhenSigned: (save) => {
      state.pendingKeySaves.push(save)
    },
    beforePublishing: (check) => {
      state.checkBeforePublishing = check
    },
  }
}
