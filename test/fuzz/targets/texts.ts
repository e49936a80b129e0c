import { ok } from 'node:assert'
import { isIP } from 'node:net'
import { parseImage, taggedName } from '../../../blocks/trust/src/admit/image-reference.ts'
import { decodeBase36, encodeBase36 } from '../../../packages/base/src/encoding/base36.ts'
import { decodeBase64, decodeUnpaddedBase64 } from '../../../packages/base/src/encoding/base64.ts'
import { parseIpAddress } from '../../../packages/identity/src/certificate/names/ip-address.ts'
import { parseSpiffeId } from '../../../packages/identity/src/certificate/names/spiffe-id.ts'
import { openSigner } from '../../../packages/identity/src/node/signer.ts'
import { formatSpiffeBundle, parseSpiffeBundle } from '../../../packages/identity/src/services/federation/bundle.ts'
import * as codecs from '../../../packages/secrets/src/wire/codecs.ts'
import { createJoinToken, parseJoinToken } from '../../../packages/tokens/src/join-token.ts'
import { createUnlockKey, formatUnlockKey, parseUnlockKey } from '../../../packages/tokens/src/unlock-key.ts'
import { CA, CN, forgeName } from '../../packages/identity/support/forge.ts'
import { seededRandom } from '../../support/seeded-random.ts'
import { certify, P256_PRIVATE_KEY, ROOT } from '../pki.ts'
import { attempt, isRefusal, readVector, type Targets } from '../target.ts'

/** Each reader of a short text gets every input. It refuses with `null` or a coded error. */
const SHORT_TEXTS: readonly ((text: string) => unknown)[] = [
  (text) => {
    const { token } = parseJoinToken(text)
    ok(parseJoinToken(token).token === token, 'a token changes when it is read again')
    return token
  },
  (text) => {
    const key = formatUnlockKey(parseUnlockKey(text))
    ok(text.includes(key), 'an unlock key has two forms')
    return key
  },
  (text) => {
    const bytes = decodeBase36(text, 16)
    ok(bytes === null || encodeBase36(bytes, 25).endsWith(text.slice(-25)), 'base 36 has two forms')
    return bytes
  },
  (text) => {
    const [padded, unpadded] = [decodeBase64(text), decodeUnpaddedBase64(text)]
    ok(padded === null || Buffer.from(padded).toString('base64') === text, 'base64 has two forms')
    ok(
      unpadded === null || Buffer.from(unpadded).toString('base64').replaceAll('=', '') === text,
      'base64 has two forms',
    )
    return padded
  },
  (text) => {
    const address = parseIpAddress(text)
    ok((address?.version ?? 0) === isIP(text) || text.includes('%'), 'node:net reads another address')
    return address
  },
  (text) => {
    const id = parseSpiffeId(text)
    ok(attempt(() => new URL(id).href) === id || id.includes('xn--'), 'URL reads another SPIFFE ID')
    return id
  },
  (text) => {
    const image = parseImage(text)
    const again = image === null ? null : parseImage(taggedName(image))
    ok(again === null || again.name === image?.name, 'the name of an image changes when it is read again')
    return image
  },
]

export const textTargets: Targets = {
  'short-texts': () => {
    const random = seededRandom(1)
    return {
      files: /^base\/src\/(encoding\/base(36|64)|.*-text)|ip-address|spiffe-id|image-reference/,
      seeds: [
        createJoinToken({ trustDigest: random.bytes(32), random }).token,
        formatUnlockKey(createUnlockKey(random)),
        ...['0az9', 'YWJjZA==', '1.2.3.4', 'fe80::1:2.3.4.5', '1:2:3:4:5:6:7:8', 'spiffe://a.b/c/d'],
        ...[`[::1]:5000/a/b:c@sha256:${'a'.repeat(64)}`, 'Docker.io:443/nginx:1'],
      ],
      inputs: 6000,
      maxBytes: 3000,
      run: (input) => {
        const results = SHORT_TEXTS.map((read) => {
          try {
            return read(input.toString())
          } catch (error) {
            if (isRefusal(error)) return null
            throw error
          }
        })
        return results.some((result) => result !== null)
      },
    }
  },

  'spiffe-bundle': async () => {
    const { certificate } = await certify(forgeName([CN, 'a']), openSigner(P256_PRIVATE_KEY), CA, ROOT)
    return {
      files: /^identity\/src\/services\/federation\/bundle/,
      seeds: [formatSpiffeBundle({ sequence: 5n, refreshHintMs: 60_000, roots: [certificate] })],
      inputs: 3000,
      run: (input) => {
        const bundle = parseSpiffeBundle(input)
        const { keys } = JSON.parse(new TextDecoder().decode(input)) as { keys: readonly { x5c?: unknown[] }[] }
        const listed = keys.map(({ x5c }) => x5c?.[0])
        for (const { der } of bundle.roots)
          ok(listed.includes(Buffer.from(der).toString('base64')), 'JSON.parse reads other roots')
        return true
      },
    }
  },

  assignments: () => {
    const { events, sets } = JSON.parse(readVector('secrets/codecs.json').toString()) as Record<string, string[]>
    return {
      files: /^secrets\/src\/(wire\/codecs|assignments\/assignment-set)/,
      seeds: [...events!, ...sets!],
      inputs: 5000,
      run: (input) => {
        if (input.includes('"changes"')) codecs.decodeAssignmentSet(input)
        else codecs.decodeCatalogueEvent(input)
        return true
      },
    }
  },
}
