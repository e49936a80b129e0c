import { createNodeKey, systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node'
import type { NodeRecord } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { addKeyLink, isLinked } from '../../../../blocks/membership/src/recovery/key-links.ts'
import { createRecoveryChallenges } from '../../../../blocks/membership/src/recovery/recovery-challenge.ts'
import { lastCertificateOf } from '../../../../blocks/membership/src/recovery/returning-node.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { heldOf, recoveryScene } from '../support/recovery-support.ts'

const cluster = await testCluster()
const { nodeId, certificate, certificateChain } = await cluster.issue()

describe('a key link', () => {
  const [owner, former, next] = [{ clusterId: cluster.clusterId, nodeId }, createNodeKey(), createNodeKey()]

  it('leads only to a key of the same type, because the type is not signed', async () => {
    const links = await addKeyLink(new Uint8Array(), { ...owner, former, nextKey: next.publicKey })
    const to = { keyType: 'other' as never, publicKey: next.publicKey }
    expect(await isLinked(links, { ...owner, from: former, to: next }, systemVerifier)).toBe(true)
    expect(await isLinked(links, { ...owner, from: former, to }, systemVerifier)).toBe(false)
  })

  it('proves nothing for a key that has signed no link', async () => {
    const links = await addKeyLink(new Uint8Array(), { ...owner, former: next, nextKey: next.publicKey })
    for (const given of [links, new Uint8Array()])
      expect(await isLinked(given, { ...owner, from: former, to: next }, systemVerifier)).toBe(false)
  })
})

it('the last certificate of a node must have the serial of its record and of the request', () => {
  const { serial } = certificate
  const lastOf = (recorded: string, asked: string, chain: string | null = certificateChain): string =>
    lastCertificateOf({ serial: recorded, certificate: chain } as NodeRecord, asked, undefined).serial
  expect(lastOf(serial, serial)).toBe(serial)
  expect(() => lastOf('01', '01')).toThrowCode('RECOVERY_KEY_SUPERSEDED')
  expect(() => lastOf('01', serial)).toThrowCode('RECOVERY_KEY_SUPERSEDED')
  expect(() => lastOf(serial, serial, null)).toThrowCode('RECOVERY_KEY_SUPERSEDED')
})

it('a certificate that the log lacks proves no node without a link from the recorded key', async () => {
  const scene = await recoveryScene()
  const held = await scene.join()
  const newer = await scene.cluster.issue({ nodeId: held.nodeId })
  const proveWith = async (keyLinks: Uint8Array) =>
    await scene.prove(
      await scene.request(heldOf(newer), { linked: { certificate: newer.certificate, keyLinks } }),
      scene.cluster.now,
    )
  const link = {
    clusterId: scene.cluster.clusterId,
    nodeId: held.nodeId,
    former: held.signer,
    nextKey: newer.certificate.publicKey,
  }
  await expect(proveWith(new Uint8Array())).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
  expect(await proveWith(await addKeyLink(new Uint8Array(), link))).toMatchObject({ isLinked: true })
})

it('a linked certificate may be a copy that has lost its fields, and still needs its link', async () => {
  const scene = await recoveryScene()
  const { nodeId, signer: former } = await scene.join()
  const newer = await scene.cluster.issue({ nodeId })
  const certificate = structuredClone(newer.certificate)
  const proveWith = async (keyLinks: Uint8Array) =>
    await scene.prove(await scene.request(heldOf(newer), { linked: { certificate, keyLinks } }), scene.cluster.now)
  const link = { clusterId: scene.cluster.clusterId, nodeId, former, nextKey: newer.certificate.publicKey }
  await expect(proveWith(new Uint8Array())).rejects.toThrowCode('RECOVERY_KEY_SUPERSEDED')
  expect(await proveWith(await addKeyLink(new Uint8Array(), link))).toMatchObject({ isLinked: true })
})

it('a fresh challenge of another manager is refused', () => {
  const create = () => createRecoveryChallenges({ random: systemRandom, digest: systemDigest })
  expect(() => create().check(create().create(0), 0)).toThrowCode('RECOVERY_CHALLENGE_EXPIRED')
})

it('a challenge of the wrong length is refused before any hash is calculated', () => {
  let hashes = 0
  const sha256: typeof systemDigest.sha256 = (bytes) => {
    hashes += 1
    return systemDigest.sha256(bytes)
  }
  const challenges = createRecoveryChallenges({ random: systemRandom, digest: { ...systemDigest, sha256 } })
  expect(() => challenges.check(new Uint8Array(41), 0)).toThrowCode('RECOVERY_CHALLENGE_EXPIRED')
  expect(hashes).toBe(0)
})
