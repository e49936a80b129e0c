// The certificate that a renewal shows, and the key that it asks for.
// A renewal normally asks for a new key. That key is stored as pending before the request leaves, and each retry asks
// for it again. Otherwise the CA would take a retry after a lost response for a copy of the machine.
//
// Three keys occur here:
// - The last key is the key of the certificate that was issued last.
// - `pendingKey` is the pending key in the identity's file. Another process on the same store may have written it.
// - `keyStore` holds the pending key of this process in memory. `take` returns that key, or else creates a new one and
//   writes it to the file. `drop` forgets the key in memory.

import { equalBytes } from '@leastwise/base'
import { isWithin } from '../../../certificate/validity.ts'
import { addKeyLink } from '../../../recovery/key-links.ts'
import { createCsr } from '../../../request/csr.ts'
import type { PendingKey, PendingKeyStore } from '../../keys/next-key.ts'
import type { NextKey } from '../../keys/renewer.ts'
import { openSigner } from '../../keys/signer.ts'
import type { IdentityFile } from './identity-file.ts'
import type { LiveCredentials } from './live-credentials.ts'

export interface RenewalKeyParts {
  readonly credentials: LiveCredentials
  readonly file: IdentityFile
  /** Whether the identity renews at the CA of its own process. */
  readonly hasCa: boolean
}

/** Returns the key of the next certificate, and the key links: signatures by which each key has named the next. */
export type ChooseKey = (nextKey: NextKey, now: number) => Promise<{ key: PendingKey; keyLinks: Uint8Array }>

/**
 * Switches to the certificate that the renewal should show. One that was issued while the clocks were ahead is not
 * valid yet, and no server accepts it. The node then goes back to its previous one, if that is valid.
 */
export function chooseCertificate({ credentials, file }: RenewalKeyParts, now: number): void {
  const { credentials: lastIssued, previous } = file.record()
  // Normally the choice is the last certificate. So a node that has gone back returns to it once it is valid.
  const isLastTooNew = lastIssued !== null && now < lastIssued.notBefore
  const choice = isLastTooNew ? previous : lastIssued
  if (choice === null || choice.serial === credentials.current().serial) return
  if (isWithin(choice, now)) credentials.fallBackTo(choice)
}

/** The pending key of a server may have leaked with the old root's key. So each rotation replaces it once. */
function createServerChoice(credentials: LiveCredentials): (keyStore: PendingKeyStore) => Promise<PendingKey> {
  // While the trust bundle stays the same, each retry keeps the pending key.
  let rootsAtLastChoice = ''
  return async (keyStore) => {
    const { trustBundle } = credentials.current()
    // A certificate that is not from the newest root shows that a rotation has begun.
    const mayHaveLeaked = !credentials.hasNewestRoot() && rootsAtLastChoice !== trustBundle
    if (mayHaveLeaked) keyStore.drop()
    rootsAtLastChoice = trustBundle
    return await keyStore.take()
  }
}

type WorkerChoice = (
  keyStore: PendingKeyStore,
  pendingKey: PendingKey | null,
  wantsLastKey: boolean,
) => Promise<PendingKey>

/**
 * Chooses a worker's new key. Several processes may share the worker's store, so the pending key in the file decides:
 * - If this process has taken that key, the retry asks for it again.
 * - If another process has stored a new key, this process repeats the request of the other one.
 * - If the file has no pending key, or only the last key (`wantsLastKey`), a new key is created.
 */
function createWorkerChoice(file: IdentityFile): WorkerChoice {
  // The pending key that this process has last taken. Another one in the file is from another process.
  let keyOfThisProcess = file.record().pendingKey
  return async (keyStore, pendingKey, wantsLastKey) => {
    const isOfThisProcess =
      pendingKey !== null && keyOfThisProcess !== null && equalBytes(pendingKey.publicKey, keyOfThisProcess.publicKey)
    if (!isOfThisProcess) {
      // The file does not have the key in memory, so that key is outdated.
      keyStore.drop()
      if (pendingKey !== null && !wantsLastKey) return pendingKey
    }
    keyOfThisProcess = await keyStore.take()
    return keyOfThisProcess
  }
}

/** Normally chooses a new key. A worker that has gone back to its previous certificate asks for its last key again. */
export function createKeyChoice({ credentials, file, hasCa }: RenewalKeyParts): ChooseKey {
  const nextKeyOfServer = createServerChoice(credentials)
  const nextKeyOfWorker = createWorkerChoice(file)
  return async (nextKey, now) => {
    const { credentials: lastIssued, pendingKey, keyLinks } = file.record()
    const credentialsInUse = credentials.current()
    const { nodeId, clusterId, serial, privateKey } = lastIssued ?? credentialsInUse
    const lastKey = openSigner(privateKey)

    // A worker that shows its previous certificate and asks for a new key would look like a copy of the machine. So a
    // worker that has gone back asks for its last key.
    const hasGoneBack = serial !== credentialsInUse.serial
    // An open request is repeated, because the CA may have granted it. So a pending key takes priority.
    const wantsLastKey = pendingKey === null ? hasGoneBack : equalBytes(pendingKey.publicKey, lastKey.publicKey)
    // A server asks its own CA, and an expired worker shows key links. Neither shows a certificate, so both can take a
    // new key without looking like a copy.
    const renewsWithCertificate = !hasCa && now <= credentialsInUse.notAfter
    if (wantsLastKey && renewsWithCertificate) {
      const { pem } = await createCsr(lastKey)
      const key = { privateKey, publicKey: lastKey.publicKey, csr: Buffer.from(pem) }
      if (pendingKey === null) await file.update(() => ({ pendingKey: key }))
      return { key, keyLinks }
    }

    // All other renewals ask for a new key, which the last key names in a new key link.
    // `nextKey` is the whole `keyStore`, but its public type hides `drop`.
    const keyStore = nextKey as PendingKeyStore
    const key = await (hasCa ? nextKeyOfServer(keyStore) : nextKeyOfWorker(keyStore, pendingKey, wantsLastKey))
    const linksToKey = await addKeyLink(keyLinks, { clusterId, nodeId, former: lastKey, nextKey: key.publicKey })
    return { key, keyLinks: linksToKey }
  }
}
