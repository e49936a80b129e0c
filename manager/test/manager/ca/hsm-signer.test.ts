import * as pkcs11 from '@leastwise/external/hsm/open-pkcs11.ts'
import type { Certificate } from 'leastwise/identity/parts'
import { expect, it, vi } from 'vitest'
import { VersionedKey } from '../../../../test/support/versioned-key.ts'
import { openHsm } from '../../../packages/manager/src/ca/root/hsm-signer.ts'

it('a manager uses no signature of another key that its HSM has under the same id', async () => {
  const key = new VersionedKey()
  const token = { listKeys: async () => [{ kind: 'signing', id: '01' }], openSigner: async () => key }
  using _token = vi.spyOn(pkcs11, 'openPkcs11').mockResolvedValue(token as unknown as pkcs11.Pkcs11Token)
  const hsm = await openHsm({ library: 'none', token: 'ca', key: 'root', pin: '1234' })
  const signer = await hsm.signer({ publicKey: key.publicKey } as Certificate)
  await signer.sign(Uint8Array.of(1))
  key.rotate()
  await expect(signer.sign(Uint8Array.of(1))).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
})
