// Keeps the certificate with which a member speaks to the other members, and its eviction list, current.
//
// The CA opens only with a majority, and a majority needs certificates of that CA. Two things break this circle. A
// member's certificate is on its own disk. And while there is no leader, a member replaces an expired
// certificate and an old eviction list with its own copy of the CA. So the cluster also starts after a long outage.

import { setTimeout as sleep } from 'node:timers/promises'
import { type OpenCa, openIdentity } from 'leastwise/identity/node'
import { describeError } from './http.ts'
import { MEMBER } from './link.ts'
import type { Raft } from './raft.ts'
import { hasCa } from './state.ts'
import { localStore, storeOf, withCa } from './store.ts'

const UPDATE_EVERY_MS = 2000
/** A list is valid for a day. */
const OWN_LIST_AFTER_MS = 3_600_000

interface MemberIdentityOptions {
  directory: string
  unlockKey: string | string[]
  raft: Raft
  /** Returns the cluster's CA, once that is open. */
  getCa: () => OpenCa | undefined
  /** Ends the updates of the eviction list. */
  signal: AbortSignal
}

export async function openMemberIdentity({ directory, unlockKey, raft, getCa, signal }: MemberIdentityOptions) {
  // `openIdentity` renews before it resolves only if the certificate has expired.
  let hasExpired = (): boolean => true
  let isSignedByCopy = false
  let listUpdatedAt = 0

  function reachableCa(): OpenCa | undefined {
    return raft.leaderId() === null ? undefined : getCa()
  }

  async function signWithCopy(sign: (ca: OpenCa) => Promise<string>): Promise<string> {
    const state = structuredClone(raft.localState())
    if (!hasCa(state)) throw new Error('this member has no copy of the CA yet')
    return await withCa(localStore(state), state, sign)
  }

  async function renew(csr: string): Promise<string> {
    const sign = (signer: OpenCa) => signer.sign(csr, { nodeId: raft.nodeId, ...MEMBER })
    const ca = reachableCa()
    // Each other request can wait, and the identity repeats it. The confirmation of a new root even must wait, because
    // the cluster would never learn of one that a copy has taken.
    if (ca === undefined && !hasExpired()) throw new Error('this member waits for a majority')
    const certificate = ca === undefined ? await signWithCopy(sign) : await sign(ca)
    isSignedByCopy = ca === undefined
    return certificate
  }

  const identity = await openIdentity({ directory, unlockKey, renew })
  hasExpired = () => identity.expiresAt <= Date.now()

  async function updateFromCluster(ca: OpenCa): Promise<void> {
    try {
      await identity.updateEvictions(await ca.evictions())
    } catch (error) {
      if ((error as { code?: string }).code !== 'EVICTION_LIST_ROLLED_BACK') throw error
      // Each opening of a CA raises the number of its lists. So after a list of a copy, this member would refuse each
      // list of the cluster as an older one. Opening the cluster's CA once more raises that number too.
      await identity.updateEvictions(await withCa(storeOf(raft), raft.localState(), (opened) => opened.evictions()))
    }
    listUpdatedAt = Date.now()
    // The cluster knows nothing of a certificate that a copy has signed, so it is replaced as soon as possible.
    if (isSignedByCopy || hasExpired()) await identity.renewNow()
  }

  async function updateFromCopy(): Promise<void> {
    if (hasExpired()) await identity.renewNow()
    if (Date.now() - listUpdatedAt < OWN_LIST_AFTER_MS) return
    await identity.updateEvictions(await signWithCopy((copy) => copy.evictions()))
    listUpdatedAt = Date.now()
  }

  async function keepUpdating(): Promise<void> {
    while (!signal.aborted) {
      try {
        const ca = reachableCa()
        if (ca !== undefined) await updateFromCluster(ca)
        else if (hasCa(raft.localState())) await updateFromCopy()
      } catch (error) {
        if (!signal.aborted) console.error(`cannot update this member's identity: ${describeError(error)}`)
      }
      await sleep(UPDATE_EVERY_MS)
    }
  }

  void keepUpdating()
  return identity
}
