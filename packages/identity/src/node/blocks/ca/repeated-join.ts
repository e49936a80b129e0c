// A machine may repeat its join, because the response may have been lost. But an old disk image holds that request too.
// After the node has replaced its key, the request must no longer give the node's identity and its present role.

import { equalBytes } from '@leastwise/base'
import { findOpenTokens } from '@leastwise/base/node'
import { nodeOf } from '../../../membership/membership-state.ts'
import { superseded } from '../../../recovery/returning-node.ts'
import type { Csr } from '../../../request/csr.ts'
import { parseCertificateChain } from '../../../verifying/chain.ts'
import type { CaState } from './ca-events.ts'

interface JoinRequest {
  readonly nodeId: string
  readonly tokenId: string
  readonly csr: Csr
  /** The request as the application has passed it. `tokens.redeem` knows a request by its text. */
  readonly csrText: string | Uint8Array
}

/** Throws `RECOVERY_KEY_SUPERSEDED` if the request repeats the join of a node that has another key by now. */
export function checkKeyNotReplaced({ members }: CaState, { nodeId, tokenId, csr, csrText }: JoinRequest): void {
  const lastChain = nodeOf(members, nodeId)?.certificate ?? ''
  const [lastCertificate] = lastChain === '' ? [] : parseCertificateChain(lastChain)
  if (lastCertificate === undefined || equalBytes(lastCertificate.publicKey, csr.publicKey)) return
  // An application may pass one form of the request to `redeem`, and another one to `ca.sign`.
  const forms = [csrText, csr.pem, csr.pem.trimEnd(), csr.der]
  // An id that the application has chosen may get a new key, as when a machine is installed again.
  // `hasDrawn` is true only if the token has created this id for this very request.
  const isRepeatedJoin = findOpenTokens(tokenId).some(({ hasDrawn }) =>
    forms.some((form) => hasDrawn(tokenId, form, nodeId)),
  )
  if (isRepeatedJoin) throw superseded()
}
