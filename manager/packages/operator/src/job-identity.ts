import type { ConnectionOptions } from 'node:tls'
import { createDeadline } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import {
  ClusterError,
  errorCodeOf,
  formatAddress,
  JOB_LOGIN_PATHS,
  type OperatorIdentityAnswer,
} from '@leastwise/contract'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { createCsr } from '@leastwise/identity/certificate/csr.ts'
import { parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node/signer.ts'
import { anonymousContextOptions } from '@leastwise/mtls/tls/options/tls-options.ts'
import {
  createJoinTokenWithZeroSecret,
  createRuleJoin,
  type RuleJoinOptions,
  validateRuleJoinOptions,
} from '@leastwise/peer'
import { parseJoinToken } from '@leastwise/tokens/join-token.ts'
import { trustDigestOf } from '@leastwise/tokens/trust-digest.ts'
import { sendCall } from './client.ts'
import type { OperatorTlsIdentity } from './identity-file.ts'
import { readEvictionsPemBlock } from './known-evictions.ts'
import type { RemoteManager } from './remote-manager.ts'

const ANSWER_TIMEOUT_MS = 30_000

/**
 * Gets the identity of an operator for the JWT of a CI job. The key stays in memory. The JWT goes only to a manager
 * whose root has the cluster's digest.
 *
 * @throws `JOIN_JWT_UNUSABLE`, `JOIN_JWT_REJECTED`, `MANAGER_UNTRUSTED`, `OPERATOR_REFUSED`
 */
export async function obtainJobIdentity(
  manager: Omit<RemoteManager, 'identity'>,
  join: RuleJoinOptions,
  signal: AbortSignal,
): Promise<OperatorTlsIdentity> {
  validateRuleJoinOptions('connectManager', join)
  const { rule, jwt } = createRuleJoin(join, systemClock)
  const digest = Buffer.from(parseJoinToken(createJoinTokenWithZeroSecret(join.cluster)).trustDigest)
  const where = formatAddress(manager.address)
  const ask = async <Answer>(anonymous: ConnectionOptions, path: string, body = {}): Promise<Answer> => {
    using deadline = createDeadline(signal, ANSWER_TIMEOUT_MS, systemClock)
    return await sendCall<Answer>({ ...manager, anonymous }, { path, body }, deadline.signal).catch(
      (error: unknown) => {
        signal.throwIfAborted()
        if (deadline.signal.aborted)
          throw new ClusterError('MANAGER_NOT_RUNNING', `${where} does not answer; try again`)
        if (errorCodeOf(error) !== 'OPERATOR_REFUSED') throw error
        throw new ClusterError(
          'OPERATOR_REFUSED',
          `the manager at ${where} admits no CI job; check that the port is that of --operator-listen, and that the rule was created with --operator`,
        )
      },
    )
  }
  // Nothing in this answer is trusted. The digest checks the bundle, and the next connection checks the cluster's id.
  const offered = await ask<{ clusterId?: unknown; bundles?: unknown } | null | undefined>(
    { rejectUnauthorized: false },
    JOB_LOGIN_PATHS.cluster,
  )
  const bundle = [offered?.bundles]
    .flat()
    .find(
      (one): one is string => typeof one === 'string' && digest.equals(trustDigestOf(Buffer.from(one), systemDigest)),
    )
  if (bundle === undefined || typeof offered?.clusterId !== 'string')
    throw new ClusterError(
      'MANAGER_UNTRUSTED',
      `what answers at ${where} has no root with this digest; check the address, and copy the digest from join-rule ls`,
    )
  const clusterId = parseClusterId(offered.clusterId)
  const key = createNodeKey()
  const {
    certificate,
    trustBundle,
    evictions = '',
  } = await ask<OperatorIdentityAnswer>(
    anonymousContextOptions(bundle, 'swarm-manager', { clusterId }),
    JOB_LOGIN_PATHS.identity,
    { rule, jwt: await jwt(clusterId, { signal }), csr: (await createCsr(key)).pem },
  )
  const view = readEvictionsPemBlock(evictions, parseCertificate(certificate))
  return {
    privateKey: exportPrivateKey(key),
    certificateChain: certificate,
    trustBundle,
    ...(view && { managers: { evictions: { view } } }),
  }
}
