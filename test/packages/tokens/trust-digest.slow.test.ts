import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { trustDigestOf } from '@leastwise/tokens/trust-digest.ts'
import { parseJoinToken, TokenError, verifyTrustBundle } from 'leastwise/tokens'
import { describe, expect, it } from 'vitest'
import { engineVectors, toHex } from './vectors.ts'

const utf8 = new TextEncoder()

const codeOf = (run: () => unknown): string => {
  try {
    run()
    return 'nothing was thrown'
  } catch (error) {
    return error instanceof TokenError ? error.code : String(error)
  }
}

describe('trustDigestOf', () => {
  it.each(engineVectors)('agrees with the Docker cluster $clusterId', ({ rootPem, rootSha256 }) => {
    expect(toHex(trustDigestOf(utf8.encode(rootPem), systemDigest))).toBe(rootSha256)
  })

  it('refuses a digest port whose result does not have the length of SHA-256', () => {
    expect(() => trustDigestOf(new Uint8Array(1), { sha256: () => new Uint8Array(20) })).toThrow(RangeError)
  })
})

describe('verifyTrustBundle', () => {
  it.each(engineVectors)('verifies the root of $clusterId with each of its tokens', ({ rootPem, tokens }) => {
    for (const { text } of tokens) {
      const proven = verifyTrustBundle(parseJoinToken(text), utf8.encode(rootPem), systemDigest)
      expect(new TextDecoder().decode(proven)).toBe(rootPem)
    }
  })

  it('refuses the root of another cluster', () => {
    for (const cluster of engineVectors) {
      for (const other of engineVectors.filter((one) => one !== cluster)) {
        const token = parseJoinToken(cluster.tokens[0]!.text)
        expect(() => verifyTrustBundle(token, utf8.encode(other.rootPem), systemDigest)).toThrowCode(
          'CA_DIGEST_MISMATCH',
        )
      }
    }
  })

  it('refuses each flipped bit and each truncation that is not at a line end, and another root', () => {
    const { rootPem, tokens } = engineVectors[0]!
    const token = parseJoinToken(tokens[0]!.text)
    const bundle = utf8.encode(rootPem)
    for (let at = 0; at < bundle.length; at += 1) {
      const changed = Array.from({ length: 8 }, (_, bit) => bundle.with(at, bundle[at]! ^ (1 << bit)))
      if (rootPem[at] === '\n') continue
      const codes = [bundle.subarray(0, at), ...changed].map((other) =>
        codeOf(() => verifyTrustBundle(token, other, systemDigest)),
      )
      expect(new Set(codes)).toEqual(new Set(['CA_DIGEST_MISMATCH']))
    }
    const withAnotherRoot = utf8.encode(rootPem + engineVectors[1]!.rootPem)
    expect(() => verifyTrustBundle(token, withAnotherRoot, systemDigest)).toThrowCode('CA_DIGEST_MISMATCH')
  })

  it('returns the exact root, or refuses, after any change of a line end', () => {
    const { rootPem, tokens } = engineVectors[0]!
    const [token, bundle] = [parseJoinToken(tokens[0]!.text), utf8.encode(rootPem)]
    for (const { index: at } of rootPem.matchAll(/\n/g))
      for (const other of [
        bundle.subarray(0, at),
        ...Array.from({ length: 8 }, (_, bit) => bundle.with(at, 10 ^ (1 << bit))),
      ]) {
        const verify = () => verifyTrustBundle(token, other, systemDigest)
        if (codeOf(verify) !== 'CA_DIGEST_MISMATCH') expect(verify()).toEqual(bundle)
      }
  })

  it('accepts its roots from a messy file, and returns them as the token names them', () => {
    const roots = [engineVectors[0]!.rootPem, engineVectors[1]!.rootPem]
    const clean = roots.join('')
    const crlf = clean.replaceAll('\n', '\r\n')
    const files = [
      ...[clean, crlf, clean.trimEnd(), crlf.trimEnd(), `\ufeff${clean}\n\n`, clean.replaceAll('\n', ' \n  ')],
      ...[
        roots.map((root) => root.trimEnd()).join(''),
        clean.replaceAll(/(?<=[^-])\n(?=[^-])/g, ''),
        `# Our CA\n${clean}`,
      ],
    ].map((text) => Buffer.from(text))
    for (const named of [clean, crlf, clean.trimEnd()].map((text) => utf8.encode(text)))
      for (const file of [...files, Buffer.from(`\ufeff${crlf}`)])
        expect(verifyTrustBundle({ trustDigest: trustDigestOf(named, systemDigest) }, file, systemDigest)).toEqual(
          named,
        )
  })

  it('refuses a man in the middle who hides a root beside the right one, for a caller that keeps the received bytes', () => {
    const [{ rootPem, tokens }, { rootPem: foreign }] = [engineVectors[0]!, engineVectors[1]!]
    const base64 = foreign.replaceAll(/-----[^-]+-----/g, '')
    const wide = Buffer.from(`\ufeff${rootPem}`, 'utf16le')
    for (const parts of [
      [rootPem, foreign.replaceAll('CERTIFICATE', 'TRUSTED CERTIFICATE')],
      [base64, rootPem],
      [Buffer.from(base64, 'base64'), rootPem],
      [wide, `\n${foreign}`],
      [rootPem, '\u0002'],
    ]) {
      const bundle = Buffer.concat(parts.map((part) => Buffer.from(part)))
      const verify = () => verifyTrustBundle(parseJoinToken(tokens[0]!.text), bundle, systemDigest)
      expect(verify).toThrowCode('CA_DIGEST_MISMATCH')
      expect(verify).toThrow(parts[0] === wide ? 'is not UTF-8' : 'also other text, which could hide another root')
    }
  })

  it('compares every bit of the digest', () => {
    const { rootPem, tokens } = engineVectors[0]!
    const { trustDigest } = parseJoinToken(tokens[0]!.text)
    for (let bit = 0; bit < 256; bit += 1) {
      const other = trustDigest.slice()
      other[bit >> 3]! ^= 1 << (bit & 7)
      expect(() => verifyTrustBundle({ trustDigest: other }, utf8.encode(rootPem), systemDigest)).toThrowCode(
        'CA_DIGEST_MISMATCH',
      )
    }
    const short = { trustDigest: trustDigest.slice(0, 31) }
    expect(() => verifyTrustBundle(short, utf8.encode(rootPem), systemDigest)).toThrowCode('CA_DIGEST_MISMATCH')
  })

  it('says which digest was expected and which was seen', () => {
    const [ours, theirs] = [engineVectors[0]!, engineVectors[1]!]
    try {
      verifyTrustBundle(parseJoinToken(ours.tokens[0]!.text), utf8.encode(theirs.rootPem), systemDigest)
      expect.unreachable()
    } catch (error) {
      expect(error).toBeInstanceOf(TokenError)
      expect(error).toMatchObject({ expectedDigest: ours.rootSha256, seenDigest: theirs.rootSha256, tokenId: null })
      expect((error as TokenError).message).toContain(ours.rootSha256)
      expect((error as TokenError).message).toContain(theirs.rootSha256)
    }
  })

  it('returns a copy that later changes to the input do not affect', () => {
    const { rootPem, tokens } = engineVectors[0]!
    const bundle = utf8.encode(rootPem)
    const proven = verifyTrustBundle(parseJoinToken(tokens[0]!.text), bundle, systemDigest)
    bundle.fill(0)
    expect(new TextDecoder().decode(proven)).toBe(rootPem)
  })
})
