import { join } from 'node:path'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { type NodeOptions, openManager, openNode } from 'leastwise'
import { openKeyFile, systemClock, systemRandom } from 'leastwise/identity/node/parts'
import { joinCluster } from 'leastwise/swarm/node'
import { expect, it } from 'vitest'
import { createJwtSigner, jobClaims } from '../../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { readRuleJoinRecord } from '../../../packages/agent/src/directory/identity-store.ts'
import { saveRecoveryKey } from '../../../packages/contract/src/system/files/credentials.ts'
import { createJoinTokenWithZeroSecret, jwtOwnerOf } from '../../../packages/peer/src/joining/rule-join.ts'

it('a worker that is killed before saving its certificate gets the same node id when joining again, even with a new JWT (new jti)', async () => {
  await using manager = await openManager({ directory: tempDir(), listen: '127.0.0.1:0' })
  const signer = createJwtSigner()
  const rule = { name: 'builds', issuer: 'https://127.0.0.1:1', githubRepositoryId: '4711', keys: signer.keys }
  const { cluster, audience } = await manager.joinRules.create({ ...rule, maxNodes: 1 })
  const sign = (more: object): string => signer.sign({ ...jobClaims(rule.issuer, audience, Date.now()), ...more })
  const directory = tempDir()
  const pendingKey = await createPendingKey()
  await saveRecoveryKey(await openKeyFile(join(directory, 'joining.key')), pendingKey)
  const { nodeId } = await joinCluster({
    addresses: [manager.address],
    token: createJoinTokenWithZeroSecret(cluster),
    byRule: { rule: 'builds', jwt: async () => await Promise.resolve(sign({})) },
    pendingKey,
    clock: systemClock,
    random: systemRandom,
    signal: new AbortController().signal,
  })
  const optionsWith = (claims: object): NodeOptions => ({
    directory,
    managers: [manager.address],
    join: { cluster, rule: 'builds', jwt: () => sign(claims) },
  })

  // A refusal in between must not cost the worker its key.
  await expect(openNode(optionsWith({ sub: 'repo:ada/other' }))).rejects.toThrowCode('JOIN_JWT_REJECTED')
  await using node = await openNode(optionsWith({}))
  expect([node.id, manager.joinRules.list()[0]?.nodes]).toEqual([nodeId, 1])
})

it('the record of a join that release 0.4 has stored belongs to a new JWT of the same job', () => {
  const jwt = createJwtSigner().sign(jobClaims('https://127.0.0.1:1', 'audience', Date.now()))
  expect(readRuleJoinRecord(join(import.meta.dirname, '../../vectors/cluster'))).toEqual({
    nodeId: '19ausvn4adtmyvd8fysui01vn',
    rule: 'builds',
    owner: jwtOwnerOf(jwt),
    secret: 'PUxElJ04TiHVYDb91G1_RCVs8Y4Clpl13dIjooktb1I',
  })
})
