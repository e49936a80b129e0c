import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import { createNodeKey, systemVerifier } from '@leastwise/identity/node/signer.ts'
import { parseClusterId, selfSignedRoot, verifyPeer } from 'leastwise/identity'
import { planDelivery } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'

describe('a pure function from JavaScript', () => {
  it('names parseCertificate if it gets a root in PEM', async () => {
    const ports = { now: Date.now(), random: systemRandom, digest: systemDigest, verifier: systemVerifier }
    const [signer, clusterId] = [createNodeKey(), parseClusterId('vfgkpn7tce3c9wfgy2q6c6l99')]
    const root = await selfSignedRoot(signer, ports)
    const pem = root.pem as never
    await expect(verifyPeer([root], { ...ports, clusterId, roots: [pem] })).rejects.toThrow('parseCertificate')
  })

  it('names a missing last argument of a delivery', () => {
    const missing = undefined as never
    expect(() => planDelivery('web', [], missing)).toThrow('consumer must be an object')
  })
})
