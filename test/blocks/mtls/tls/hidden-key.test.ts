import { createPrivateKey } from 'node:crypto'
import { Agent } from 'node:https'
import { format, inspect } from 'node:util'
import { clientContextOptions, openSigner, serverContextOptions } from 'leastwise/identity/node'
import { hotTls } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { withCurrentCertificate } from '../../../../blocks/mtls/src/tls/login-options.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { identityOf } from '../support/tls-support.ts'

const PLACEHOLDER = '[private key: use toString()]'
const node = identityOf(await (await testCluster()).issue())
const hot = hotTls(node)

/** Newer releases of Node name a pool by the key's bytes in Base64, and call no hook. The manual warns of that. */
const NODE_ENCODES_KEYS = new Agent().getName({ key: Buffer.from('key') }).includes(btoa('key'))

/** Returns the output of the ways in which a program logs a value, without white space. */
function printEachWay(value: unknown): string {
  const inspected = [true, false].map((customInspect) => inspect(value, { customInspect, showHidden: true, depth: 10 }))
  return [...inspected, format('%o', value), JSON.stringify(value)].join().replaceAll(/\s/g, '')
}

describe.each([
  ['serverContextOptions', () => serverContextOptions(node)],
  ['clientContextOptions', () => clientContextOptions(node)],
  ['hot.serverOptions', () => hot.serverOptions()],
  ['hot.clientOptions', () => hot.clientOptions()],
  ['identity.tls', () => withCurrentCertificate({}, hot.serverOptions)],
])('the key of %s', (_, createOptions) => {
  const readKey = (): Buffer => createOptions().key as Buffer

  it('is in no log, as text or as bytes', () => {
    const firstLine = Buffer.from(/^[\w+/]{64}$/m.exec(readKey().toString())![0]).subarray(0, 8)
    const output = printEachWay({ ...createOptions() })
    for (const form of [firstLine.toString(), firstLine.join(), firstLine.toString('hex')])
      expect(output).not.toContain(form)
    expect([inspect(readKey()), JSON.parse(JSON.stringify(readKey()))]).toEqual([PLACEHOLDER, PLACEHOLDER])
  })

  it.skipIf(NODE_ENCODES_KEYS)("is not in the name of an agent's pool", () => {
    const poolName = new Agent().getName({ key: readKey() })
    expect(poolName).toContain(PLACEHOLDER)
    expect(poolName).not.toContain('PRIVATE KEY')
  })

  it('gives its PEM to toString, to String and as bytes', () => {
    const { publicKey } = openSigner(node.privateKey)
    for (const pem of [readKey().toString(), String(readKey()), readKey()]) {
      expect(createPrivateKey(pem).type).toBe('private')
      expect(openSigner(pem).publicKey).toEqual(publicKey)
    }
  })

  it('shares no memory, so that a program may wipe it', () => {
    const key = readKey()
    expect(key.buffer.byteLength).toBe(key.length)
    key.fill(0)
    expect(readKey().toString()).toContain('PRIVATE KEY')
  })
})

describe('the options of a login', () => {
  it('stay live in a clone that has copied the bytes of the key, and not in one with another key', () => {
    const current = { cert: 'first', key: 'first key' }
    const options = withCurrentCertificate({}, () => current)
    const cloneWith = (key: Buffer): typeof options =>
      Object.assign(Object.create(Object.getPrototypeOf(options) as object) as typeof options, { key })
    const [clone, changedClone] = [cloneWith(Buffer.from(options.key)), cloneWith(Buffer.from('own key'))]
    current.key = 'second key'
    expect([clone.key.toString().trim(), changedClone.key.toString()]).toEqual(['second key', 'own key'])
  })

  it('have empty strings without a certificate, because Node throws for an empty buffer', () => {
    expect({ ...withCurrentCertificate({}, () => null) }).toStrictEqual({ cert: '', key: '', session: undefined })
  })

  it("keep the caller's session", () => {
    const session = Buffer.of(1)
    expect(withCurrentCertificate({ session }, () => null).session).toBe(session)
  })
})
