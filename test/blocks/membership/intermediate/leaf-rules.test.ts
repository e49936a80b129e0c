import { createNodeKey, openSigner, systemVerifier } from 'leastwise/identity/node'
import { parseCertificate } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { SERVER_AUTH } from '../../../../packages/identity/src/certificate/extensions.ts'
import { explicit } from '../../../../packages/identity/src/der/tags.ts'
import { encodeElement, encodeSequence, encodeText } from '../../../../packages/identity/src/der/writer.ts'
import { verifyPathSync } from '../../../../packages/identity/src/verifying/verify-path.ts'
import {
  authorityKeyId,
  basicConstraints,
  CN,
  codeOf,
  extKeyUsage,
  type ForgedExtension,
  forge,
  forgeName,
  keyUsage,
  SERVER,
} from '../../../packages/identity/support/forge.ts'
import { altNames } from '../../../packages/identity/support/forged-names.ts'
import { testCluster } from '../../../support/test-authority.ts'

const { root, rootKey, now } = await testCluster()
const [signs, serves] = [keyUsage(0x80), extKeyUsage(SERVER)]
const permittedNames: ForgedExtension = {
  type: '2.5.29.30',
  critical: true,
  value: encodeSequence(encodeElement(explicit(0), encodeSequence(encodeText(0x82, 'example')))),
}

/** Verifies a leaf that the root has signed. Returns `ok` or the code of the refusal. */
async function outcome(extensions: readonly ForgedExtension[], issuer: Uint8Array = root.subject.der): Promise<string> {
  const der = await forge({
    issuer,
    subject: forgeName([CN, 'host.example']),
    publicKey: createNodeKey().publicKey,
    signer: openSigner(rootKey),
    notBefore: root.notBefore,
    notAfter: root.notAfter,
    extensions: [...extensions, authorityKeyId(root.subjectKeyId!)],
  })
  const options = { roots: [root], now, purposes: [SERVER_AUTH], verifier: systemVerifier }
  return codeOf(() => verifyPathSync([parseCertificate(der)], options))
}

describe('a leaf with a valid signature of the root', () => {
  it('is accepted with the usages of a server', async () => {
    expect(await outcome([signs, serves, basicConstraints(false)])).toBe('ok')
  })

  it.each<readonly [string, readonly ForgedExtension[]]>([
    ['is a CA', [signs, serves, basicConstraints(true)]],
    ['may sign certificates', [keyUsage(0x84), serves]],
    ['has name constraints', [signs, serves, permittedNames]],
  ])('is refused if it %s', async (_, extensions) => {
    expect(await outcome(extensions)).toBe('PEER_PROFILE_INVALID')
  })

  it('is refused if its only alternative name is a pattern', async () => {
    expect(await outcome([signs, serves, altNames('host.example')])).toBe('ok')
    expect(await outcome([signs, serves, altNames('h*.example')])).toBe('PEER_NAMES_INVALID')
  })

  it('is refused if it names another issuer', async () => {
    expect(await outcome([signs, serves], forgeName([CN, 'another']))).toBe('PEER_UNTRUSTED')
  })
})
