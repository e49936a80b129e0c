import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openAuthority, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, openSigner } from 'leastwise/identity/node'
import { ports } from './fixtures.mjs'

/** Runs once. Encrypt the key before you store it. */
async function bootstrap() {
  const key = createNodeKey()
  const root = await selfSignedRoot(key, ports)
  return { root: root.pem, key: exportPrivateKey(key) }
}

/** Runs at each start. */
async function openStoredCa(stored) {
  const signer = openSigner(stored.key)
  return await openAuthority({ certificate: stored.root, signer }, ports)
}

test('a CA opens from its stored root and key', async () => {
  const stored = await bootstrap()

  const ca = await openStoredCa(stored)

  assert.equal(ca.certificate.pem, stored.root)
})

test('the key of another CA is refused', async () => {
  const { root } = await bootstrap()
  const { key } = await bootstrap()

  await assert.rejects(openStoredCa({ root, key }), { code: 'AUTHORITY_KEY_MISMATCH' })
})
