// Takes a change through an operator's directory: it is signed, and then published, or kept for the other operators.
//
// A change waits in the folder `draft` until it has all signatures. It then becomes the next publication, which is one
// version of all signed metadata, in the folder `public`. The file `keys/seen` remembers the root and the versions, so
// that an older folder is refused.
//
// The metadata has the format of TUF, with one signed file for each role. People sign the root and the lists of work.
// The roles `snapshot` and `timestamp` are signed last, and show that the other files are fresh.
//
// A `Desk` is the context of a change: the present publication, the operator's keys and the time. `DraftFacts` say
// which signatures a draft still lacks. Null in their place means that the change is published.

import { join } from 'node:path'
import { TrustError } from '../errors.ts'
import { findWarnings } from '../publish/warnings.ts'
import { decodeSeen, encodeSeen } from '../verify/seen.ts'
import { type Draft, draftId, readDraft, writeDraft } from './draft.ts'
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
} from './edition.ts'
import { fileMemory } from './file-memory.ts'
import { readOwnPublication } from './own-publication.ts'
import { type Publication, writePublication } from './publication.ts'
import { changeWarnings } from './publisher-warnings.ts'
import type { SigningKeys } from './signing-keys.ts'

/** The publisher's options, with their defaults, and the operator's keys. */
export interface PublisherSettings {
  readonly keys: SigningKeys
  readonly now: () => number
  readonly freshMs: number | undefined
  /** Reports an important warning: to `onWarning`, or else as a process warning. */
  readonly warn: (message: string) => void
  /** The host's listener. Only it gets the less important warnings. */
  readonly onWarning: ((message: string) => void) | undefined
}

/** The folder `public`, and the memory of its versions. */
export interface PublicFolder {
  readonly path: string
  /**
   * The versions that a timer has signed on a server, by role. The comparison with that server's copy fills it. `read`
   * reports at least these, so the next publication exceeds them.
   */
  readonly usedVersions: Map<string, number>
  readonly read: () => Promise<Publication>
  readonly store: (next: Publication, before: Publication | null) => Promise<void>
}

/** The calls that sign and publish. `change` and `countersign` wait for their turn; `publish` and `finish` do not. */
export interface Publishing {
  readonly inTurn: <Value>(work: () => Promise<Value>) => Promise<Value>
  /** Signs the draft with this operator's keys. Publishes it if that is enough, and otherwise returns it. */
  readonly finish: (draft: Draft, desk: Desk) => Promise<{ readonly draft: Draft; readonly facts: DraftFacts | null }>
  /** Signs the edits. Publishes them, or saves them as a draft. */
  readonly publish: (edits: Edits, published: Publication | null) => Promise<DraftFacts | null>
  /** Publishes what `edit` returns for the present publication. It is refused while a draft waits. */
  readonly change: (edit: (published: Publication) => Edits | Promise<Edits>) => Promise<DraftFacts | null>
  readonly countersign: (id: string) => Promise<DraftFacts | null>
  /** Delays the saving of a new key until its change is signed. */
  readonly saveWhenSigned: (save: () => Promise<void>) => void
  /** Sets the check that `finish` runs before it writes a publication, such as that a server has no newer one. */
  readonly beforePublishing: (check: (() => Promise<unknown>) | null) => void
}

export function openPublicFolder(directory: string): PublicFolder {
  const path = join(directory, 'public')
  const memory = fileMemory(join(directory, 'keys', 'seen'))
  const usedVersions = new Map<string, number>()
  return {
    path,
    usedVersions,
    read: async () => {
      const seen = await memory.load()
      if (seen === null)
        throw new TrustError('STATE_LOST', 'what this operator had seen of the repository is gone; restore it')
      const published = await readOwnPublication(path, decodeSeen(seen))
      const versions = [...published.versions].map(
        ([role, own]) => [role, Math.max(own, usedVersions.get(role) ?? 0)] as const,
      )
      return { ...published, versions: new Map(versions) }
    },
    store: async (next, before) => {
      await writePublication(path, next, before)
      // The file has the format of a node's memory. A publisher needs no time and no files in it.
      await memory.save(encodeSeen({ root: next.root.bytes, versions: next.versions, time: 0, files: new Map() }))
    },
  }
}

function createQueue(): Publishing['inTurn'] {
  let lastTurn: Promise<unknown> = Promise.resolve()
  return async (work) => {
    const mine = lastTurn.then(work)
    lastTurn = mine.catch(() => undefined)
    return await mine
  }
}

/** Reports the problems of a new publication. Without `onWarning`, it does so only if a role has expired. */
function warnOfPublication(next: Publication, desk: Desk, { warn, onWarning }: PublisherSettings): void {
  const roles = rolesOf(next)
  if (onWarning !== undefined || roles.some(({ expires }) => expires <= desk.now))
    for (const warning of findWarnings(next.top, roles, desk.now)) warn(warning)
  if (onWarning !== undefined) for (const warning of changeWarnings(next, desk)) onWarning(warning)
}

export function createPublishing(
  { read, store }: PublicFolder,
  draftFolder: string,
  settings: PublisherSettings,
): Publishing {
  const { keys, now, freshMs } = settings
  const inTurn = createQueue()
  /**
   * New keys are saved only after their change is signed. If the operator has forgotten to give the passphrase, the
   * signing fails before the new keys can be saved unencrypted.
   */
  const unsavedKeys: (() => Promise<void>)[] = []
  let checkPublishing: (() => Promise<unknown>) | null = null

  const finish: Publishing['finish'] = async (draft, desk) => {
    const { published } = desk
    const signed = await signDraft(draft, desk)
    const facts = factsOf(signed, published)
    const hasAllSignatures = facts.roles.every(({ missing }) => missing === 0)
    // `complete` adds a snapshot and a timestamp. It returns the publication, or the roles for which it lacks a key.
    // While signatures are missing, it is not called, and `facts` already names the roles that lack them.
    const outcome = hasAllSignatures ? await complete(signed, desk, freshMs) : []
    const isPublication = 'files' in outcome
    if (isPublication) await checkPublishing?.()
    for (const save of unsavedKeys.splice(0)) await save()
    if (!isPublication) return { draft: signed, facts: { ...facts, roles: [...facts.roles, ...outcome] } }
    await store(outcome, published)
    warnOfPublication(outcome, desk, settings)
    return { draft: new Map(), facts: null }
  }
  /** Like `finish`, but saves an unfinished draft, so that the other operators can sign it. */
  const finishOrWait = async (draft: Draft, desk: Desk): Promise<DraftFacts | null> => {
    const { draft: rest, facts } = await finish(draft, desk)
    await writeDraft(draftFolder, rest)
    return facts
  }
  const publish: Publishing['publish'] = async (edits, published) => {
    const desk = { published, keys, now: now() }
    return await finishOrWait(draftOf(edits, desk), desk)
  }
  return {
    inTurn,
    finish,
    publish,
    change: async (edit) =>
      await inTurn(async () => {
        if ((await readDraft(draftFolder)).size > 0)
          throw new TrustError(
            'DRAFT_WAITING',
            'another change waits for signatures; countersign it, or discard it by removing the folder draft',
          )
        const published = await read()
        try {
          return await publish(await edit(published), published)
        } finally {
          unsavedKeys.length = 0
        }
      }),
    countersign: async (id) =>
      await inTurn(async () => {
        const [published, draft] = [await read(), await readDraft(draftFolder)]
        const isNext = [...draft].every(([role, { body }]) => body.get('version') === nextVersion(role, published))
        if (draft.size === 0 || draftId(draft) !== id || !isNext)
          throw new TrustError(
            'DRAFT_CHANGED',
            'no draft with this content can be published now; look at the present one',
          )
        return await finishOrWait(draft, { published, keys, now: now() })
      }),
    saveWhenSigned: (save) => void unsavedKeys.push(save),
    beforePublishing: (check) => {
      checkPublishing = check
    },
  }
}
