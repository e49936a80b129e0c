// The two conditions that a join must meet until its certificate is stored. Its token is not revoked. And it does not
// repeat the first request of a node that has another key by now, as a thief of an old disk image would.

import { isBytes } from '@leastwise/base'
import type { Csr } from '../../../request/csr.ts'
import type { X509Input } from '../given-files.ts'
import type { CaState } from './ca-events.ts'
import { checkKeyNotReplaced } from './repeated-join.ts'
import type { RunningJoin, RunningJoins } from './running-joins.ts'

interface GrantedJoin {
  readonly csr: Csr
  readonly nodeId: string
  readonly tokenId: string | undefined
}

interface JoinCheck {
  /** Present for a join through `serveHttps`. */
  readonly join: RunningJoin | undefined
  readonly check: (state: CaState) => undefined
}

/** The tokens know a CSR by the hash of its exact text. A CSR that was given as a parsed object has only its PEM. */
const textAsGiven = (givenCsr: X509Input | Csr, csr: Csr): string | Uint8Array =>
  typeof givenCsr === 'string' || isBytes(givenCsr) ? givenCsr : csr.pem

export function conditionsOfJoin(request: GrantedJoin, givenCsr: X509Input | Csr, joins: RunningJoins): JoinCheck {
  const { csr, nodeId } = request
  // `serveHttps` registers each of its joins, with the token and the CSR that it has redeemed.
  const join = joins.find(csr.publicKey, nodeId, request.tokenId)
  // An application with its own transport registers none. Its join gets only the second condition, with the
  // arguments of `ca.sign`.
  const tokenId = join?.tokenId ?? request.tokenId
  const csrText = join?.csrText ?? textAsGiven(givenCsr, csr)
  const check = (state: CaState): undefined => {
    join?.checkToken()
    if (tokenId !== undefined) checkKeyNotReplaced(state, { nodeId, tokenId, csr, csrText })
  }
  return { join, check }
}
