// Ties each join of `serveHttps` to its token, until the certificate leaves the CA.
//
// After a leak, an operator revokes a token, and then lists its nodes. A node that this list lacks must get no
// certificate. Nobody is evicted for that, because a revocation may be routine, and an eviction is final.

import { equalBytes } from '@leastwise/base'
import { findOpenTokens, type OpenTokens } from '@leastwise/base/node'
import { IdentityError } from '../../../errors.ts'
import type { CaLog } from './ca-log.ts'
import type { StoredCertificate } from './store-certificate.ts'
import { decideWithdrawal } from './withdrawn-certificates.ts'

/** A join whose token was just redeemed. */
interface RedeemedJoin {
  readonly tokenId: string
  readonly nodeId: string
  readonly publicKey: Uint8Array
  /** The request as `redeem` has got it. */
  readonly csrText: string
  /** The function that has redeemed the token. It may be the host's own. */
  readonly redeem: unknown
}

export interface RunningJoin extends RedeemedJoin {
  /** Throws `TOKEN_REVOKED` if this process knows of a revocation. It reads no store, so a commit can call it. */
  readonly checkToken: () => void
  /** Reads the store of the tokens, so that `checkToken` also knows the revocations of other processes. */
  readonly syncTokens: () => Promise<void>
}

export interface RunningJoins {
  /** Tracks a join until the result is disposed. It returns null for a credential of the host, such as a JWT. */
  readonly begin: (join: RedeemedJoin) => Promise<Disposable | null>
  /** Finds a join by its key, because a host's wrapper of `ca.sign` may replace the request and the grant. */
  readonly find: (publicKey: Uint8Array, nodeId: string, tokenId?: string) => RunningJoin | undefined
}

/** A host's own `redeem` may revoke the token that it has just accepted, so that nobody can use it again. */
async function isRevokedInRedeem(tokens: OpenTokens, { redeem, tokenId }: RedeemedJoin): Promise<boolean> {
  if (redeem === tokens.redeem) return false
  await tokens.sync()
  return tokens.isRevoked(tokenId)
}

export function trackRunningJoins(): RunningJoins {
  const runningJoins = new Set<RunningJoin>()
  return {
    begin: async (join) => {
      const candidates = findOpenTokens(join.tokenId)
      const tokens = candidates.find(({ redeem }) => redeem === join.redeem) ?? candidates[0]
      if (tokens === undefined) return null
      const isExempt = await isRevokedInRedeem(tokens, join)
      const checkToken = (): void => {
        if (isExempt) return
        if (tokens.isRevoked(join.tokenId))
          throw new IdentityError('TOKEN_REVOKED', 'the join token was revoked during the join; join with a new token')
      }
      const runningJoin = { ...join, checkToken, syncTokens: tokens.sync }
      runningJoins.add(runningJoin)
      return { [Symbol.dispose]: () => void runningJoins.delete(runningJoin) }
    },
    find: (publicKey, nodeId, tokenId) => {
      // A machine keeps its key when it tries another token, and its earlier join may still be running.
      const joinsOfKey = [...runningJoins].filter((join) => equalBytes(join.publicKey, publicKey))
      const joinsOfToken = joinsOfKey.filter((join) => tokenId === undefined || join.tokenId === tokenId)
      return joinsOfToken.findLast((join) => join.nodeId === nodeId) ?? joinsOfToken.at(-1)
    },
  }
}

/**
 * Checks the token for the last time, after the certificate was stored. A certificate that is withheld here is also
 * revoked. Otherwise its key would let the machine return through `ca.renew`. The node id stays usable.
 */
export async function confirmJoin(log: CaLog, join: RunningJoin, certificate: StoredCertificate): Promise<void> {
  await join.syncTokens()
  try {
    join.checkToken()
  } catch (refusal) {
    // A machine may already be using a certificate that this join has only repeated.
    if (certificate.isNew)
      await log.commit((state, times) => decideWithdrawal(state, [certificate], 'superseded', times))
    throw refusal
  }
}
