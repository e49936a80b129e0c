import { type PemFileKind, pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { createNodeKey, exportPrivateKey } from '@leastwise/identity/node/signer.ts'
import { parseTrustBundle } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { ENGINES } from '../support/forge.ts'

const [one = '', two = ''] = ENGINES.map(({ root }) => root)
const base64 = one.split('\n').slice(1, -2).join('')
const der = Uint8Array.from(Buffer.from(base64, 'base64'))
const key = exportPrivateKey(createNodeKey())
const pemOf = (label: string, content: Uint8Array | string): string =>
  `-----BEGIN ${label}-----\n${typeof content === 'string' ? content : Buffer.from(content).toString('base64')}\n-----END ${label}-----\n`
/** The beginning of signed data in PKCS #7, after the given bytes of its length. */
const pkcs7 = (length: string): Buffer => Buffer.from(`30${length}06092a864886f70d010702a0`.padEnd(600, '0'), 'hex')
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le')
const refusal = (kind: PemFileKind, file: string | Uint8Array): string => {
  try {
    return pemInFile(kind, file, 'ca.crt')
  } catch (error) {
    return (error as Error).message
  }
}

describe('a certificate in a file', () => {
  const forms: Readonly<Record<string, string | Uint8Array>> = {
    'the ordinary form': one,
    'line ends of Windows': one.replaceAll('\n', '\r\n'),
    'no end of the last line': one.trimEnd(),
    'empty lines around it': `\n\n${one}\n\n`,
    'what openssl x509 -text prints before it': `Certificate:\n    Data:\n        Version: 3 (0x2)\n${one}`,
    'a byte order mark and a comment': Buffer.from(`\ufeff# root of 2026\n${one}`),
    'indentation, as in YAML': one.replaceAll(/^/gm, '    '),
    'one long line of base64': pemOf('CERTIFICATE', base64),
    'line ends written out, as in JSON': one.replaceAll('\n', '\\n'),
    'no-break spaces in Latin-1': Buffer.from(one.replaceAll(/^/gm, '\xa0'), 'latin1'),
    'the label of old tools': one.replaceAll('CERTIFICATE', 'X509 CERTIFICATE'),
    'its key beside it': pemOf('PRIVATE KEY', key) + one,
    'the same certificate twice': one + one.replaceAll('\n', '\r\n'),
    DER: der,
  }
  it.each(Object.entries(forms))('is read with %s', (_, file) => {
    expect(pemInFile('certificate', file)).toBe(one)
  })

  it('is never one that lies as PEM inside a file in DER', () => {
    const content = Buffer.from(`\n${two}`)
    const header = Uint8Array.of(0x30, 0x82, content.length >> 8, content.length & 0xff)
    expect(refusal('certificate', Buffer.concat([header, content]))).toMatch('is cut off or damaged')
  })

  it('keeps its position among other certificates, and parseTrustBundle accepts the result', () => {
    expect(parseTrustBundle(pemInFile('certificate', `${two}\n# older\n${one}`)).roots.map(({ pem }) => pem)).toEqual([
      two,
      one,
    ])
  })
})

describe('a request or a key in a file', () => {
  it('is read from the forms of several tools', () => {
    expect(pemInFile('certificate request', pemOf('NEW CERTIFICATE REQUEST', 'AAAA'))).toBe(
      pemOf('CERTIFICATE REQUEST', 'AAAA'),
    )
    // openssl ecparam -genkey writes the curve before the key.
    expect(pemInFile('private key', pemOf('EC PARAMETERS', 'BggqhkjOPQMBBw==') + pemOf('EC PRIVATE KEY', 'AAAA'))).toBe(
      pemOf('EC PRIVATE KEY', 'AAAA'),
    )
    expect(pemInFile('private key', key).replaceAll('\n', '')).toBe(pemOf('PRIVATE KEY', key).replaceAll('\n', ''))
  })
})

it('a certificate beside a block of PKCS #7 is found', () => {
  expect(pemInFile('certificate', pemOf('PKCS7', pkcs7('820128')) + one)).toBe(one)
})

describe('a file without usable content of the expected kind', () => {
  it.each<[string, PemFileKind, string | Uint8Array, RegExp]>([
    ['is empty', 'certificate', '\r\n', /^ca\.crt is empty/],
    ['is cut off', 'certificate', one.slice(0, 300), /is cut off or damaged; copy it again/],
    ['holds a key instead', 'certificate', pemOf('PRIVATE KEY', key), /holds no certificate, but this: private key/],
    ['holds a certificate instead', 'private key', one, /holds no private key, but this: certificate/],
    ['has an extra layer of base64', 'certificate', Buffer.from(one).toString('base64'), /decode it with base64 -d/],
    ['is a key with a passphrase', 'private key', pemOf('ENCRYPTED PRIVATE KEY', 'AAAA'), /passphrase.*openssl pkey/],
    ['is in PKCS #12', 'private key', Uint8Array.of(0x30, 6, 2, 1, 3, 0x30, 0, 0), /openssl pkcs12/],
    ['is PKCS #7 in DER', 'root certificate', pkcs7('820128'), /openssl pkcs7 -print_certs .* -inform der$/],
    ['is PKCS #7 in PEM', 'root certificate', pemOf('PKCS7', pkcs7('820128')), /openssl pkcs7 -print_certs .*NEW$/],
    ['is PKCS #7 from Windows', 'certificate', pemOf('CERTIFICATE', pkcs7('820128')), /openssl pkcs7/],
    ['is in UTF-16', 'certificate', utf16(one), /^ca\.crt is not UTF-8; save it as UTF-8$/],
    ['is PKCS #7 of indefinite length', 'certificate', pemOf('PKCS7', pkcs7('80')), /openssl pkcs7/],
    ['has two blocks of PKCS #7', 'certificate', pemOf('PKCS7', pkcs7('820128')).repeat(2), /openssl pkcs7/],
    ['is PKCS #7 in PEM, and no key', 'private key', pemOf('PKCS7', pkcs7('820128')), /holds no private key/],
    ['is PKCS #7 in DER, and no key', 'private key', pkcs7('820128'), /holds no private key/],
    ['is something else', 'certificate', 'hello', /holds no certificate in PEM or DER/],
  ])('is refused with the reason when it %s', (_, kind, file, reason) => {
    const message = refusal(kind, file)
    expect(message).toMatch(reason)
    expect(message).not.toContain(Buffer.from(key).toString('base64').slice(0, 20))
  })
})
