// Uses the modules of examples/recipes/vault.md while an operator changes the keys in Vault.
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, generateUnlockKey, memoryStore, openCa } from 'leastwise/identity/node'
import { clearWrapper, openEnvelope } from 'leastwise/raftlog'
import { createLog, fileKeyStore, nodeCipherSuite, openLog, systemRandom } from 'leastwise/raftlog/node'
import { transit, vaultWrapper } from './vault.mjs'
import { vaultSigner } from './vault-signer.mjs'

const DATA = Uint8Array.of(42)
const names = { clusterId: 'shop', logId: 'node-1' }

async function signerWithDefaults(name, keyType, settings) {
  async function sign(data) {
    const { signature } = await transit(`sign/${name}`, { input: Buffer.from(data).toString('base64'), ...settings })
    return Buffer.from(signature.split(':')[2], 'base64')
  }
  return { ...(await vaultSigner(name, 1)), keyType, sign }
}

const CASES = {
  async 'rotated-root'() {
    await transit('keys/rotated', { type: 'ecdsa-p256' })
    const settings = {}
    const ca = await openCa({ store: memoryStore(), key: await signerWithDefaults('rotated', 'p256', settings) })
    const [csr, grant] = [await createCsr(createNodeKey()), { nodeId: 'a'.repeat(25), role: 'worker' }]
    await transit('keys/rotated/rotate', {})
    for (const call of [() => ca.sign(csr, grant), ca.crl, ca.evictions])
      await assert.rejects(call, { code: 'AUTHORITY_KEY_MISMATCH' })
    settings.key_version = 1
    assert.ok(new X509Certificate(await ca.sign(csr, grant)).verify(new X509Certificate(ca.trustBundle).publicKey))
    await ca.rotateRoot({ key: await vaultSigner('rotated', 2) })
    const renewed = await ca.sign(await createCsr(createNodeKey()), grant)
    assert.ok(new X509Certificate(renewed).verify(new X509Certificate(ca.nextRoot).publicKey))
    await ca.close()
  },

  async 'rsa-root'() {
    await transit('keys/rsa', { type: 'rsa-2048' })
    const open = async (settings) =>
      openCa({ store: memoryStore(), key: await signerWithDefaults('rsa', 'rsa', settings) })
    await assert.rejects(open({}), { code: 'AUTHORITY_KEY_MISMATCH', message: /PKCS #1 v1\.5/ })
    await (await open({ signature_algorithm: 'pkcs1v15' })).close()
  },

  async 'moved-envelope'() {
    await transit('keys/other-kek', {})
    const options = { ...names, keys: fileKeyStore('moved-keys'), suite: nodeCipherSuite, random: systemRandom }
    const open = (unlockKey) => openEnvelope({ ...options, unlockKey, create: true })
    let former = generateUnlockKey()
    const record = (await open(former)).encrypt('a', DATA)
    for (const next of [vaultWrapper('shop-kek'), vaultWrapper('other-kek')]) {
      await open([next, former])
      assert.deepEqual((await open(next)).decrypt('a', record), DATA)
      await assert.rejects(open(former), { code: 'KEYS_WRONG' })
      former = next
    }
    // Vault calls the ciphertext of `other-kek` too old for this key, and the wrapper throws that error.
    await transit('keys/last-kek', {})
    await transit('keys/last-kek/rotate', {})
    await transit('keys/last-kek/config', { min_decryption_version: 2 })
    await assert.rejects(open(vaultWrapper('last-kek')), /too old/)
    await open([vaultWrapper('last-kek'), former])
    assert.deepEqual((await open(vaultWrapper('last-kek'))).decrypt('a', record), DATA)
  },

  async 'encryption-only'() {
    const options = { ...names, directory: 'log', keys: fileKeyStore('log-keys'), wrapper: clearWrapper }
    const log = await createLog(options)
    await vaultWrapper('shop-kek').wrap(DATA)
    await assert.rejects(log.lock(vaultWrapper('shop-kek')), /permission denied/)
    await log.append([DATA])
    await log.close()
    const reopened = await openLog(options)
    assert.equal(reopened.lastIndex, 1n)
    await reopened.close()
  },
}

await CASES[process.argv[2]]()
console.log('passed')
