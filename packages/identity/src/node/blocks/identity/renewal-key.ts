// The certificate that a renewal shows, and the key that it asks for.
// A renewal normally asks for a new key. That key is stored as pending before the request leaves, and each retry asks
// for it again. Otherwise the CA would take a retry after a lost response for a copy of the machine.
//
// The identity's file has the pending key of any process, and `keyStore` has that of this process in memory. `take`
// returns the key in memory, or creates and stores a new one. `drop` forgets it, so that `take` creates a new one.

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

/** Another process on a worker's store may have completed the request of this one, or may wait for its own answer. */
function createWorkerChoice(file: IdentityFile): WorkerChoice {
  // The pending key that this process has last taken. Another one in the file is from another process.
  let keyOfThisProcess = file.record().pendingKey
  return async (keyStore, pendingKey, wantsLastKey) => {
    const isOfThisProcess =
      pendingKey !== null && keyOfThisProcess !== null && equalBytes(pendingKey.publicKey, keyOfThisProcess.publicKey)
    if (!isOfThisProcess) {
      // The key in memory is outdated. If another process has a request for a new key open, this one repeats it.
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
    // A node that has gone back to its previous certificate would look like a copy if it asked for a new key. It asks
    // for its last key until that succeeds, because the CA may have granted it.
    const hasGoneBack = serial !== credentialsInUse.serial
    const wantsLastKey = pendingKey === null ? hasGoneBack : equalBytes(pendingKey.publicKey, lastKey.publicKey)
    // A server asks its own CA, and an expired node shows key links. Neither shows the previous certificate.
    const renewsWithCertificate = !hasCa && now <= credentialsInUse.notAfter
    if (wantsLastKey && renewsWithCertificate) {
      const { pem } = await createCsr(lastKey)
      const key = { privateKey, publicKey: lastKey.publicKey, csr: Buffer.from(pem) }
      if (pendingKey === null) await file.update(() => ({ pendingKey: key }))
      return { key, keyLinks }
    }

    // `nextKey` is the whole `keyStore`, but its public type hides `drop`.
    const keyStore = nextKey as PendingKeyStore
    const key = await (hasCa ? nextKeyOfServer(keyStore) : nextKeyOfWorker(keyStore, pendingKey, wantsLastKey))
    const linksToKey = await addKeyLink(keyLinks, { clusterId, nodeId, former: lastKey, nextKey: key.publicKey })
    return { key, keyLinks: linksToKey }
  }
}
