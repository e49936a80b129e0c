import { exportPrivateKey } from 'leastwise/identity/node/parts'
import { type Flaw, forgedCa } from '../../../../test/packages/identity/support/forged-ca.ts'

const DAY_MS = 86_400_000

/** Returns the option `ownCa` with a root that is valid now, or with an intermediate below that root. */
export async function createOwnCa(kind: 'intermediate' | 'root', flaw: Flaw = {}) {
  const times = { notBefore: Date.now() - DAY_MS, notAfter: Date.now() + 3000 * DAY_MS }
  const chain = [await forgedCa(1, { ...times, ...flaw })]
  if (kind === 'intermediate') chain.unshift(await forgedCa(2, times, 1))
  const certificates = chain.map(({ certificate }) => certificate.pem).join('')
  return { certificates, privateKey: exportPrivateKey(chain[0]!.signer) }
}
