// Creates a cluster of one member: with a new CA, or from a backup.

import { type OpenCa, openIdentity, systemRandom } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { checkIsNoMember, hasFiles, LOG_DIRECTORY, MEMBER_DIRECTORY, writeMemberFile } from './directory.ts'
import { MEMBER } from './link.ts'
import { DIRECTORY, readBackupKey, readLifetimeMs, readUnlockKey } from './settings.ts'
import { emptyState, type State } from './state.ts'
import { readStateCopy, writeStateCopy } from './state-copy.ts'
import { localStore, withCa } from './store.ts'

/** Resolves with the id of the member. */
export async function foundCluster(url: string): Promise<string> {
  checkIsEmpty()
  const state = { ...emptyState(), stateKey: generateUnlockKey(), lifetimeMs: readLifetimeMs() }
  return await becomeOnlyMember(state, url)
}

/** `evictedIds` are the nodes that were evicted after the backup. Resolves with the id of the member. */
export async function restoreCluster(url: string, backup: string, evictedIds: string[]): Promise<string> {
  checkIsEmpty()
  const state = await readStateCopy(backup, await readBackupKey())
  await withCa(localStore(state), state, async (ca) => {
    // The old members have another history from now on, so no worker may believe them.
    const managers = (await ca.nodes()).filter(({ role }) => role === 'manager')
    for (const { nodeId } of managers) await ca.evict(nodeId)
    for (const nodeId of evictedIds) await ca.evict(nodeId)
    await revokeAllTokens(state, ca)
  })
  Object.assign(state.removed, state.members)
  return await becomeOnlyMember(state, url)
}

function checkIsEmpty(): void {
  checkIsNoMember()
  if (hasFiles(DIRECTORY)) throw new Error(`${DIRECTORY} is not empty`)
}

/** A token that was used or revoked after the backup would otherwise work again. */
async function revokeAllTokens(state: State, ca: OpenCa): Promise<void> {
  const store = localStore(state)
  const tokens = await openJoinTokens({ store, unlockKey: state.stateKey, trustBundle: () => ca.trustBundle })
  try {
    for (const { id } of tokens.list()) await tokens.revoke(id)
  } finally {
    await tokens.close()
  }
}

async function becomeOnlyMember(state: State, url: string): Promise<string> {
  const unlockKey = await readUnlockKey()
  const nodeId = createId(systemRandom)
  state.members = { [nodeId]: { url, isVoter: true } }

  await withCa(localStore(state), state, async (ca) => {
    const sign = (csr: string) => ca.sign(csr, { nodeId, ...MEMBER })
    const signing = { trustBundle: ca.trustBundle, join: sign, renew: sign }
    const identity = await openIdentity({ directory: MEMBER_DIRECTORY, unlockKey, ...signing })
    await identity.close()
  })
  await writeStateCopy(LOG_DIRECTORY, unlockKey, state)
  await writeMemberFile({ nodeId, url })
  return nodeId
}
