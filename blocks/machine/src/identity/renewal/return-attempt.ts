// How an expired node asks for a certificate without a token. It first sends a short request with its newest key link.
// If that fails, it sends a long one with all links, which a CA needs after a restore.
//
// A key link is the signature by which a former key of the node has named its next key. It proves the node, because TLS
// refuses an expired certificate.
//
// The claim is what a request says in its subject: the node's id, the time, and the key links.

import { asError, equalBytes, errorCodeOf, saysEvicted } from '@leastwise/base'
import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import { lastKeyLinkOf } from '@leastwise/membership/recovery/key-links.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { type CertificateRequest, type Credentials, requestCredentials } from '@leastwise/protocol/credentials.ts'
import { createReturnRequest, type ReturnClaim, returnClaimOf } from '@leastwise/protocol/return-request.ts'
import type { IdentityFile } from '../stored/identity-file.ts'

/** A stored request is repeated for 50 minutes. The CA accepts it for an hour, and its clock may differ. */
const REPEAT_MS = 3_000_000

/** Returns the stored requests, if they are for this key and still valid. */
function storedRequests(file: IdentityFile, { publicKey }: PendingKey, now: number): readonly string[] | null {
  const requests = file.record().pendingKey?.returns ?? []
  if (requests[0] === undefined) return null
  const csr = parseCsr(requests[0])
  // A request without a claim gets a negative age, and so does not count as recent.
  const ageMs = now - (returnClaimOf(csr)?.at ?? Infinity)
  const isRecent = ageMs >= 0 && ageMs < REPEAT_MS
  return equalBytes(csr.publicKey, publicKey) && isRecent ? requests : null
}

/**
 * Creates and stores the short request, and the long one if there are older links. Those make a request too long for
 * some servers, and only a restored CA needs them.
 */
async function createRequests(file: IdentityFile, key: PendingKey, claim: ReturnClaim): Promise<readonly string[]> {
  const newestLink = lastKeyLinkOf(claim.keyLinks)
  const hasOlderLinks = newestLink.length !== claim.keyLinks.length
  const linksOfEachRequest = hasOlderLinks ? [newestLink, claim.keyLinks] : [newestLink]
  const returns: string[] = []
  for (const keyLinks of linksOfEachRequest) {
    const { pem } = await createReturnRequest(openSigner(key.privateKey), { ...claim, keyLinks })
    returns.push(pem)
  }
  await file.update(() => ({ pendingKey: { ...key, returns } }))
  return returns
}

/** An application's own transport may pass the code of a refusal only in a message. */
const mentions = (error: unknown, code: string): boolean =>
  `${errorCodeOf(error)} ${asError(error).message}`.includes(code)

/**
 * Whether the error of the long request says more than that of the short one. A refusal for its size would hide the
 * cause. But the request may succeed after an outage, and `IDENTITY_EXPIRED` shows that the CA has accepted the links.
 */
const explainsMore = (error: unknown): boolean =>
  errorCodeOf(error) === 'MANAGER_UNREACHABLE' || mentions(error, 'IDENTITY_EXPIRED')

/**
 * Asks for the certificate of an expired node. The same text is repeated while it is valid, also after a restart,
 * because an application may hold a request until somebody approves it.
 */
export async function requestReturn(
  file: IdentityFile,
  key: PendingKey,
  claim: ReturnClaim,
  terms: CertificateRequest,
): Promise<Credentials> {
  const ask = async (pem: string): Promise<Credentials> => {
    terms.signal.throwIfAborted()
    return await requestCredentials({ ...key, csr: Buffer.from(pem) }, terms)
  }
  const askShortThenLong = async ([shortRequest = '', longRequest]: readonly string[]): Promise<Credentials> =>
    await ask(shortRequest).catch(async (error: unknown) => {
      if (longRequest === undefined || saysEvicted(error)) throw error
      return await ask(longRequest).catch((secondError: unknown) => {
        throw explainsMore(secondError) ? secondError : error
      })
    })
  const earlierRequests = storedRequests(file, key, claim.at)
  if (earlierRequests === null) return await askShortThenLong(await createRequests(file, key, claim))
  return await askShortThenLong(earlierRequests).catch(async (error: unknown) => {
    // The clock of the CA is ahead, so the request has ended earlier there.
    if (!mentions(error, 'RECOVERY_CHALLENGE_EXPIRED')) throw error
    return await askShortThenLong(await createRequests(file, key, claim))
  })
}
