import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { describe, expect, it } from 'vitest'
import { MAX_CERTIFICATE_BYTES } from '../../../../packages/identity/src/certificate/certificate.ts'
import { isDnsName } from '../../../../packages/identity/src/certificate/names/certified-names.ts'
import { parseIpAddress } from '../../../../packages/identity/src/certificate/names/ip-address.ts'
import { readNodeNames } from '../../../../packages/identity/src/certificate/names/node-names.ts'
import { formatPem } from '../../../../packages/identity/src/certificate/pem.ts'
import { testClusterId, testNodeId } from '../../../support/test-authority.ts'

const block = (body: string, label = 'CERTIFICATE'): string =>
  `-----BEGIN ${label}-----\n${body}-----END ${label}-----\n`
const LINE = 'A'.repeat(64)

describe('parseCertificate names the fault of PEM with', () => {
  it.each([
    ['another first line', block('AAAA\n').replace('BEGIN', 'START'), 'does not begin with'],
    ['two blocks', block('AAAA\n').repeat(2), 'has 2 blocks'],
    ['another last line', block('AAAA\n').replace('END', 'FIN'), 'is truncated'],
    ['an empty line', block(`${LINE}\n\n`), 'has an empty line'],
    ['no content', block(''), 'not canonical base64'],
    ['five letters', block('AAAAA\n'), 'not canonical base64'],
    ['a letter in the place of a line end', block(`${LINE}AAAAA\n`), 'line of the wrong length'],
    ['a letter in the place of the last line end', block('AAAAA'), 'line of the wrong length'],
    ['a wrong letter in a full line', block(`!${LINE.slice(1)}\nAAAA\n`), 'not canonical base64'],
    ['a wrong letter in the last line', block('!AAAAAAA\n'), 'not canonical base64'],
    ['bits in the padding', block('AB==\n'), 'not canonical base64'],
    ['one byte too many', formatPem('CERTIFICATE', new Uint8Array(MAX_CERTIFICATE_BYTES + 1)), 'is larger than'],
  ])('%s', (_, pem, fault) => expect(() => parseCertificate(pem)).toThrow(fault))
})

describe('pemInFile refuses', () => {
  it.each(['ENCRYPTED PRIVATE KEY', 'RSA PRIVATE KEY'])('an %s that has a passphrase', (label) => {
    const header = label.startsWith('RSA') ? 'Proc-Type: 4,ENCRYPTED\n\n' : ''
    expect(() => pemInFile('private key', block(`${header}AAAA\n`, label))).toThrow('with a passphrase')
  })

  it('a file just above 16 MiB', () => {
    expect(() => pemInFile('certificate', 'A'.repeat(2 ** 24 + 1))).toThrowCode('CERTIFICATE_TOO_LARGE')
  })
})

describe('a DNS name', () => {
  const longest = `${'a.'.repeat(126)}a`

  it('may have 253 characters', () => expect(isDnsName(longest)).toBe(true))

  it.each([
    ['254 characters', `${longest}a`],
    ['a label of 64 characters', LINE],
    ['an empty label', 'a..b'],
    ['a hyphen at the start of a label', '-a.b'],
    ['a hyphen at the end of a label', 'a-.b'],
    ['a wildcard', '*.b'],
  ])('must not have %s', (_, name) => expect(isDnsName(name)).toBe(false))
})

it.each(['1.2.3', '1.2.3.256', '::1%a%b', '::1%', '1::2::3', 'x::1', '1::x', '1:2:3:4::5:6:7:8', '1:2'])(
  '%s is not an IP address',
  (text) => expect(parseIpAddress(text)).toBeNull(),
)

describe('the DNS names of a manager are refused with', () => {
  const [nodeId, clusterId] = [testNodeId(1), testClusterId(1)]

  it.each([
    ['the role of a worker', ['swarm-worker', nodeId, 'swarm-ca']],
    ['a further name', ['swarm-manager', nodeId, 'swarm-ca', 'bank.example']],
    ['another name in the place of the CA', ['swarm-manager', nodeId, 'bank.example']],
    ['another node', ['swarm-manager', testNodeId(2), 'swarm-ca']],
    ['another cluster', ['swarm-manager', `${nodeId}.${testClusterId(2)}`, 'swarm-ca']],
    ['no dot before the zone', ['swarm-manager', `${nodeId}xeast.${clusterId}`, 'swarm-ca']],
    ['a zone of two labels', ['swarm-manager', `${nodeId}.a.b.${clusterId}`, 'swarm-ca']],
  ])('%s', (_, names) => expect(readNodeNames(names, { nodeId, clusterId, role: 'manager' })).toBeNull())
})
