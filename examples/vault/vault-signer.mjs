import { createHash, createPublicKey } from 'node:crypto'
import { transit } from './vault.mjs'

export async function vaultSigner(name, version) {
  const { keys } = await transit(`keys/${name}`)
  const publicKey = createPublicKey(keys[version].public_key)
  return {
    keyType: 'p256',
    publicKey: publicKey.export({ format: 'der', type: 'spki' }),
    async sign(data) {
      const { signature } = await transit(`sign/${name}/sha2-256`, {
        input: createHash('sha256').update(data).digest('base64'),
        prehashed: true,
        key_version: version,
      })
      return Buffer.from(signature.split(':')[2], 'base64')
    },
  }
}
