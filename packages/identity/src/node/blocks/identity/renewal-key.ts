// The certificate that a renewal shows, and the key that it asks for.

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

/** Returns the key of the next certificate, and the key links that lead to it. */
export type ChooseKey = (nextKey: NextKey, now: number) => Promise<{ key: PendingKey; keyLinks: Uint8Array }>

/** No server accepts a certificate from a time at which the clocks were ahead. The previous one may still be valid. */
export function chooseCertificate({ credentials, file }: RenewalKeyParts, now: number): void {
  const { credentials: last, previous } = file.record()
  const wanted = last !== null && now < last.notBefore ? previous : last
  if (wanted !== null && wanted.serial !== credentials.current().serial && isWithin(wanted, now))
    credentials.fallBackTo(wanted)
}

export function createKeyChoice({ credentials, file, hasCa }: RenewalKeyParts): ChooseKey {
  let rootsOfKey = ''
  let ownKey = file.record().pendingKey
  return async (nextKey, now) => {
    const { credentials: last, pendingKey, keyLinks } = file.record()
    const current = credentials.current()
    const { nodeId, clusterId, serial, privateKey } = last ?? current
    const former = openSigner(privateKey)
    // A node that has gone back to its previous certificate would look like a copy if it asked for a new key. It repeats
    // this request until it succeeds, because the CA may have granted it.
    const keepsKey =
      pendingKey === null ? serial !== current.serial : equalBytes(pendingKey.publicKey, former.publicKey)
    if (keepsKey && !hasCa && now <= current.notAfter) {
      const key = { privateKey, publicKey: former.publicKey, csr: Buffer.from((await createCsr(former)).pem) }
      if (pendingKey === null) await file.update(() => ({ pendingKey: key }))
      return { key, keyLinks }
    }
    // The pending key of a server may have leaked with the old root's key. The public type of the store hides `drop`.
    const mayHaveLeaked = hasCa && !credentials.hasNewestRoot() && rootsOfKey !== current.trustBundle
    // Another process on the store may have completed the request of this one, or may wait for its own answer.
    const isOwn = pendingKey !== null && ownKey !== null && equalBytes(pendingKey.publicKey, ownKey.publicKey)
    if (hasCa ? mayHaveLeaked : !isOwn) (nextKey as PendingKeyStore).drop()
    rootsOfKey = current.trustBundle
    const key = pendingKey === null || isOwn || hasCa || keepsKey ? (ownKey = await nextKey.take()) : pendingKey
    return { key, keyLinks: await addKeyLink(keyLinks, { clusterId, nodeId, former, nextKey: key.publicKey }) }
  }
}
