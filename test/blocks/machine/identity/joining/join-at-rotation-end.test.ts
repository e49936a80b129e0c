import { createCsr, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, memoryStore, openCa, openIdentity, systemPorts } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it, vi } from 'vitest'

const [LAST, JOINING] = ['a'.repeat(25), 'b'.repeat(25)]

it('a machine stores no identity with only the old root if the rotation ends while the CA signs', async () => {
  const next = createNodeKey()
  const root = await selfSignedRoot(next, { ...systemPorts, commonName: 'next' })
  const sign = vi.fn(async (data: Uint8Array) => await Promise.resolve(next.sign(data)))
  await using ca = await openCa({ store: memoryStore(), unlockKey: generateUnlockKey() })
  await ca.sign((await createCsr(createNodeKey())).pem, { nodeId: LAST, role: 'worker' })
  await ca.rotateRoot({ root: root.pem, key: { keyType: next.keyType, publicKey: next.publicKey, sign } })
  const join = async (csr: string) => await ca.sign(csr, { nodeId: JOINING, role: 'worker' })
  const machine = { store: memoryStore(), join, renew: join }

  sign.mockImplementationOnce(async (data) => {
    await ca.evict(LAST)
    await vi.waitFor(() => expect(ca.trustBundle).toBe(root.pem), 20_000)
    return next.sign(data)
  })
  await expect(openIdentity({ ...machine, trustBundle: ca.trustBundle })).rejects.toMatchObject({
    code: 'PEER_UNTRUSTED',
  })

  await using identity = await openIdentity({ ...machine, trustBundle: ca.trustBundle })
  await identity.updateEvictions(await ca.evictions())
  expect(identity.trustBundle).toBe(root.pem)
})
