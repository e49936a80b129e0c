import { createNodeKey } from '@leastwise/identity/node/signer.ts'
import { systemPorts } from '@leastwise/identity/node/system-ports.ts'
import { selfSignedRoot } from 'leastwise/identity'
import { mintJoinToken, parseJoinToken, tokenRegistry, verifyTrustBundle } from 'leastwise/tokens'
import { expect, it } from 'vitest'

it('a digest that wipes its input does not spoil the roots of later tokens', async () => {
  const { pem } = await selfSignedRoot(createNodeKey(), systemPorts)
  function sha256(bytes: Uint8Array) {
    const hash = systemPorts.digest.sha256(bytes)
    bytes.fill(0)
    return hash
  }
  for (const digest of [{ sha256 }, { sha256 }, systemPorts.digest]) {
    const options = { ...systemPorts, digest, trustBundle: pem }
    const { token } = mintJoinToken(tokenRegistry.initial, { role: 'worker' }, options)
    expect(Buffer.from(verifyTrustBundle(parseJoinToken(token), pem, systemPorts.digest)).toString()).toBe(pem)
  }
})
