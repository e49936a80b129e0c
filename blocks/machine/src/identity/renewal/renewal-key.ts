// The certificate that a renewal shows, and the key that it asks for.
// A renewal normally asks for a new key. That key is stored as pending before the request leaves, and each retry asks
// for it again. Otherwise the CA would take a retry after a lost response for a copy of the machine.
//
// Two keys occur here, and both are read from the identity's record:
// - The last key is the key of the certificate that was issued last.
// - `pendingKey` is the key of the open request. Another process on the same store may have written it. This process
//   then repeats the request of the other one.

import { equalBytes } from '@leastwise/base'
import { createCsr } from '@leastwise/identity/certificate/csr.ts'
import { isWithin } from '@leastwise/identity/certificate/validity.ts'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import { addKeyLink } from '@leastwise/membership/recovery/key-links.ts'
import { createPendingKey, type PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import type { IdentityFile } from '../stored/identity-file.ts'
import type { LiveCredentials } from '../tls/live-credentials.ts'

export interface RenewalKeyParts {
  readonly credentials: LiveCredentials
  readonly file: IdentityFile
  /** Whether the identity renews at the CA of its own process. */
  readonly hasCa: boolean
}

/** Returns the key of the next certificate, and the key links: signatures by which each key has named the next. */
export type ChooseKey = (now: number) => Promise<{ key: PendingKey; keyLinks: Uint8Array }>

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

async function storeNewKey(file: IdentityFile): Promise<PendingKey> {
  const pendingKey = await createPendingKey()
  await file.update(() => ({ pendingKey }))
  return pendingKey
}

/** Normally chooses a new key. A worker that has gone back to its previous certificate asks for its last key again. */
export function createKeyChoice({ credentials, file, hasCa }: RenewalKeyParts): ChooseKey {
  let rootsAtLastChoice = ''
  return async (now) => {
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

    // The pending key of a server may have leaked with the old root's key. So each rotation replaces it once, and each
    // retry keeps it while the trust bundle stays the same. A certificate that is not from the newest root shows that a
    // rotation has begun.
    const { trustBundle } = credentialsInUse
    const mayHaveLeaked = hasCa && !credentials.hasNewestRoot() && rootsAtLastChoice !== trustBundle
    const key = pendingKey === null || wantsLastKey || mayHaveLeaked ? await storeNewKey(file) : pendingKey
    // This must follow the write. If that fails, the record still has the key that may have leaked.
    rootsAtLastChoice = trustBundle

    // The last key names the new key in a new key link.
    const linksToKey = await addKeyLink(keyLinks, { clusterId, nodeId, former: lastKey, nextKey: key.publicKey })
    return { key, keyLinks: linksToKey }
  }
}
