// The methods of a publisher. Most of them compute edits, which `publisher-directory.ts` signs and publishes.
//
// A publication is one version of the signed metadata. In it, each role signs one file. `TOP` is the role `targets`,
// which lists signed work and delegates to further roles. A target is one signed name in a role's list. Edits are the
// new contents of such files, by role. They wait as a draft if other operators must sign too.
//
// The methods use three calls of `publisher-directory.ts`, and each builds on the one before:
// - `tryToPublish` signs a draft, and publishes the draft if no signature is missing.
// - `submitEdits` makes a draft from edits, and tries to publish it. Otherwise it saves it for the other operators.
// - `change` waits for its turn, computes edits from the present publication, and submits them.

import { join } from 'node:path'
import { ANYTHING, formatHex, listOf as listRule, optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { POLICY_NAME, type Policy } from '../../admit/policy.ts'
import { TrustError, type TrustErrorCode } from '../../errors.ts'
import { objectIn } from '../../json/fields.ts'
import {
  emptyTargets,
  type Keyholders,
  type ListedKey,
  withDelegateHolders,
  withDelegation,
  withHolders,
  withTargets,
} from '../../publish/bodies.ts'
import { checkRoleFileName } from '../../publish/checks.ts'
import { findWarnings, patternWarnings, roleNameWarnings, rotationWarnings } from '../../publish/warnings.ts'
import { listZones } from '../../sealed/sealed-targets.ts'
import { type Draft, readDraft, writeDraft } from '../publications/draft.ts'
import { type DraftFacts, type Edits, factsOf, rolesOf } from '../publications/edition.ts'
import { createExchange, type PublicationExchange } from '../publications/exchange.ts'
import { openPublicFolder, type PublicFolder } from '../publications/public-folder.ts'
import { bodyOf, type Publication } from '../publications/publication.ts'
import { readPublicKey, signingKeys } from '../publications/signing-keys.ts'
import { createSealer } from '../sealed/sealer.ts'
import type { Sealer } from '../sealed/sealer-types.ts'
import { withCopiedArguments } from './copying-publisher.ts'
import {
  checkKeepsZones,
  checkNames,
  isName,
  isRefused,
  isTopRole,
  listForNewKeys,
  listOf,
  lists,
  otherSpellings,
  presentPolicy,
  TOP,
} from './published-lists.ts'
import { createPublishing, type PublisherSettings, type Publishing, waitingDraftOf } from './publisher-directory.ts'
import type { Publisher, PublisherOptions, PublisherStatus, RoleKeys } from './publisher-types.ts'
import { emitTrustWarning, unusableKeyWarnings } from './publisher-warnings.ts'
import { withManager } from './synced-publisher.ts'
import { listWork, policyTarget, readPolicyToSign, resolveWork, workTarget } from './work-to-sign.ts'

const refuse = (code: TrustErrorCode, message: string): TrustError => new TrustError(code, message)

/** A wrong threshold is refused with `KEY_INVALID`. */
const ROLE_KEYS: Rules<RoleKeys> = {
  keys: optional(listRule('a list of public keys in PEM', STRING)),
  threshold: ANYTHING,
}

/** A publisher, with the internal function that `createPublisher` uses for the first publication. */
export interface Workshop {
  readonly publisher: Publisher & Sealer & PublicationExchange
  readonly submitEdits: (edits: Edits, published: Publication | null) => Promise<DraftFacts | null>
}

/** What the functions need that compute edits. */
interface EditContext extends PublisherSettings {
  readonly credentials: NonNullable<PublisherOptions['credentials']>
  /** Generates a key for this operator. It is saved when its change is signed. */
  readonly drawKey: () => ListedKey
}

/** Returns the keys of a role, and how many of them must sign. By default, that is one new key. */
function keyholdersOf(drawKey: () => ListedKey, { keys: pems, threshold }: RoleKeys): Keyholders {
  const listed = pems === undefined ? [drawKey()] : pems.map(readPublicKey)
  const count = new Set(listed.map(({ id }) => id)).size
  const needed = threshold ?? count
  if (count !== listed.length || !Number.isInteger(needed) || needed < 1 || needed > count)
    throw refuse('KEY_INVALID', 'a role needs different keys, and at least as many as have to sign')
  return { keys: listed, threshold: needed }
}

/** Warns of what the new keys of a role are about to sign. */
function warnOfResigning(role: string, published: Publication, { warn, onWarning }: EditContext): void {
  const [, list] = lists(published).find(([name]) => name === role) ?? []
  if (isRefused(published, role))
    warn(`the role ${role} had not signed its file, so its list is empty now; sign its work again`)
  // These warnings are less important, so only the application's listener gets them. `warn` would also work without
  // one.
  for (const warning of rotationWarnings(role, list)) onWarning?.(warning)
}

async function editsToSign(
  published: Publication,
  work: Parameters<Publisher['sign']>[0],
  role: string,
  { credentials, now }: EditContext,
): Promise<Edits> {
  const body = listOf(published, role)
  checkNames(Object.keys(work), role, published)
  if (role === TOP) checkKeepsZones(work, published)
  const signed = objectIn(body, 'targets')
  if (Object.entries(work).some(([name, one]) => one === null && !signed.has(name)))
    throw refuse('NAME_INVALID', 'this role has signed no work with this name; look at the name')
  // A target that is null revokes its name. Other spellings of an image's name would keep an older digest valid.
  const images = Object.entries(work).flatMap(([name, one]) => (one?.image === undefined ? [] : [name]))
  const replaced = otherSpellings(images, signed.keys())
  const targets: (readonly [string, object | null])[] = replaced.map((name) => [name, null])
  // The new target of an image records the signatures that it replaces.
  const formerTargets = new Map(lists(published)).get(role)?.targets
  for (const [name, one] of Object.entries(work)) {
    const target = one && workTarget(await resolveWork(one, { credentials }), now(), formerTargets?.get(name))
    targets.push([name, target])
  }
  return new Map([[role, withTargets(body, targets)]])
}

/** @param given - The policy's managers. Undefined keeps the present list, and null removes it. */
function editsToSetPolicy(
  published: Publication,
  rules: Pick<Policy, 'rules'>,
  given: readonly string[] | null | undefined,
  { warn, now }: EditContext,
): Edits {
  const managers = given === undefined ? presentPolicy(published).managers : (given ?? undefined)
  const policy = { ...rules, ...(managers === undefined ? {} : { managers }) }
  const target = policyTarget(policy)
  for (const warning of [...patternWarnings(policy), ...unusableKeyWarnings(policy, now())]) warn(warning)
  return new Map([[TOP, withTargets(listOf(published, TOP), [[POLICY_NAME, target]])]])
}

function editsToDelegate(
  published: Publication,
  role: string,
  names: readonly string[],
  roleKeys: RoleKeys,
  context: EditContext,
): Edits {
  const { warn, drawKey } = context
  if (!isName(role) || isTopRole(role)) throw refuse('NAME_INVALID', 'a role needs a name that no other one has')
  const roleFile = published.files.get(role)
  if (roleFile === undefined) {
    checkRoleFileName(role)
    for (const warning of roleNameWarnings(role, published.files.keys())) warn(warning)
  }
  // Whether `TOP` delegates to the role already. A file does not show that, as any role can delegate to it.
  const isKnown = published.top.delegated.some(({ delegation }) => delegation.role === role)
  const namesKeys = roleKeys.keys !== undefined || roleKeys.threshold !== undefined
  const keepsKeys = isKnown && roleFile !== undefined && !namesKeys
  const holders = keepsKeys ? null : keyholdersOf(drawKey, roleKeys)
  if (!keepsKeys && isKnown) warnOfResigning(role, published, context)
  const topList = withDelegation(listOf(published, TOP), { role, paths: names, terminating: false, holders })
  const edits = new Map([[TOP, topList]])
  // New keys must sign the role's list, even if it is unchanged.
  if (!keepsKeys) edits.set(role, isKnown ? listForNewKeys(published, role) : emptyTargets())
  return edits
}

function editsToRotate(published: Publication, role: string, roleKeys: RoleKeys, context: EditContext): Edits {
  // `keys` is the number of keys that the role has now.
  const count = rolesOf(published).find((each) => each.role === role)?.keys ?? 0
  if (count > 1 && roleKeys.keys === undefined)
    throw refuse('KEY_INVALID', 'this role has several keys; name all that it is to have in their place')
  const next = keyholdersOf(context.drawKey, roleKeys)
  warnOfResigning(role, published, context)
  // The root lists the keys of its four roles. The list of `TOP` is unchanged, but its new keys must sign it.
  if (isTopRole(role)) {
    const root = withHolders(bodyOf(published.root.bytes), role, next)
    return new Map([['root', root], ...(role === TOP ? [[TOP, listOf(published, TOP)] as const] : [])])
  }
  // The new keys sign the role's list, and each role that delegates to it names them.
  const edits = new Map([[role, listForNewKeys(published, role)]])
  for (const [parent, { delegations }] of lists(published))
    if (delegations.some((each) => each.role === role))
      edits.set(parent, withDelegateHolders(edits.get(parent) ?? listOf(published, parent), role, next))
  return edits
}

/** The files stay as they are. Each edit gets a new version and a new expiry when it is published. */
function editsToRenew(published: Publication, roles: readonly string[]): Edits {
  const bodyOfRole = (role: string) => (role === 'root' ? bodyOf(published.root.bytes) : listOf(published, role))
  return new Map(roles.map((role) => [role, bodyOfRole(role)]))
}

function statusOf(published: Publication, draft: Draft, now: () => number): PublisherStatus {
  const root = formatHex(systemDigest.sha256(published.root.bytes))
  const roles = rolesOf(published)
  const warnings = findWarnings(published.top, roles, now())
  const waiting = draft.size === 0 ? null : factsOf(draft, published)
  const zones = listZones(published.top.metadata)
  const notes = { ...(zones.length === 0 ? {} : { zones }), ...(warnings.length === 0 ? {} : { warnings }) }
  return { root, roles, draft: waiting, ...notes }
}

function createMethods(
  { read }: PublicFolder,
  draftFolder: string,
  { inTurn, readInTurn, change, tryToPublish, countersign }: Publishing,
  context: EditContext,
): Publisher {
  const { keys, now } = context
  return {
    sign: async (work, role = TOP) => await change((published) => editsToSign(published, work, role, context)),
    list: async () => await readInTurn(async () => listWork(lists(await read()))),
    setPolicy: async (policy) => {
      const { managers, ...rules } = readPolicyToSign(policy)
      return await change((published) => editsToSetPolicy(published, rules, managers, context))
    },
    policy: async () => await readInTurn(async () => presentPolicy(await read())),
    delegate: async (role, names, givenKeys = {}) => {
      const roleKeys = readOptions('publisher.delegate', givenKeys, ROLE_KEYS)
      return await change((published) => editsToDelegate(published, role, names, roleKeys, context))
    },
    rotate: async (role, givenKeys = {}) => {
      const roleKeys = readOptions('publisher.rotate', givenKeys, ROLE_KEYS)
      return await change((published) => editsToRotate(published, role, roleKeys, context))
    },
    renew: async (roles = []) => {
      // An empty draft gets just a new snapshot and a new timestamp. That also works while another draft waits, because
      // nodes must not run out of fresh metadata meanwhile.
      if (roles.length === 0)
        return await inTurn(async () => {
          const desk = { published: await read(), keys, now: now() }
          return waitingDraftOf(await tryToPublish(new Map(), desk))
        })
      return await change((published) => editsToRenew(published, roles))
    },
    countersign,
    discard: async () => {
      await inTurn(async () => {
        await writeDraft(draftFolder, new Map())
      })
    },
    status: async () => await readInTurn(async () => statusOf(await read(), await readDraft(draftFolder), now)),
    createKey: async () => await inTurn(async () => (await keys.create()).pem),
  }
}

/** Creates the publisher for a directory that exists already. */
export function workshop(options: PublisherOptions): Workshop {
  const { directory, wrapper, signers = [], credentials = [], now = Date.now, onWarning, freshMs, manager } = options
  const warn = onWarning ?? emitTrustWarning
  const publicFolder = openPublicFolder(directory)
  const draftFolder = join(directory, 'draft')
  const keysFolder = join(directory, 'keys')
  const keys = signingKeys(keysFolder, wrapper, signers)
  const settings = { keys, now, freshMs, warn, onWarning }
  const publishing = createPublishing(publicFolder, draftFolder, keysFolder, settings)
  const { read, store, usedVersions } = publicFolder
  const { inTurn, readInTurn, tryToPublish, submitEdits, change, saveWhenSigned, beforePublishing } = publishing

  const drawKey = (): ListedKey => {
    const { key, save } = keys.draw()
    saveWhenSigned(save)
    return key
  }
  /** Waits for its turn, and then runs `work` with the present publication. */
  const whenPublished = async <Value>(work: (published: Publication, hasDraft: boolean) => Promise<Value>) =>
    await inTurn(async () => await work(await read(), (await readDraft(draftFolder)).size > 0))
  // The exchange compares this directory with a server's copy.
  const exchange = createExchange({
    directory: publicFolder.path,
    inTurn: whenPublished,
    readInTurn: async (work) => await readInTurn(async () => await work(await read())),
    usedVersions,
    warn,
    store,
    signsTargets: async ({ root }) => {
      const topKeyIds = [...root.root.roles.targets.keys.keys()]
      // The signer is null for a key that this operator does not have.
      const ownSigners = await Promise.all(topKeyIds.map(keys.find))
      return ownSigners.some((signer) => signer !== null)
    },
    renew: async (published) => {
      await tryToPublish(new Map(), { published, keys, now: now() })
      return await read()
    },
  })
  const methods = {
    ...createMethods(publicFolder, draftFolder, publishing, { ...settings, credentials, drawKey }),
    ...exchange,
    // The code that syncs with a manager sets a check here. If the check rejects, the change is not written.
    beforePublishing,
    ...createSealer({ directory, wrapper, change, whenPublished, saveWhenSigned, warn }),
  }
  // With a manager, a change first compares this directory with the manager's publication, and then sends the result.
  const syncedMethods = manager === undefined ? methods : withManager(methods, manager, warn)
  // The calls work on copies, so a caller may change its arguments while a call waits for its turn.
  return { publisher: withCopiedArguments(syncedMethods), submitEdits }
}
