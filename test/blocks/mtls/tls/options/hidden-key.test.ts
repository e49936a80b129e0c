import { createPrivateKey } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { Agent } from 'node:https'
import { join } from 'node:path'
import { format, inspect } from 'node:util'
import { clientContextOptions, openSigner, serverContextOptions } from 'leastwise/identity/node'
import { hotTls } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { followCertificate } from '../../../../../blocks/mtls/src/tls/drivers/login-options.ts'
import { findKey } from '../../../../support/find-key.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { identityOf } from '../../support/tls-support.ts'

const PLACEHOLDER = '[private key: use toString()]'
const node = identityOf(await (await testCluster()).issue())
const hot = hotTls(node)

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
  ['identity.tls', () => followCertificate(hot.serverOptions)({})],
])('the key of %s', (_, createOptions) => {
  const readKey = (): Buffer => createOptions().key as Buffer

  it('is in no log, as text or as bytes', () => {
    const firstLine = Buffer.from(/^[\w+/]{64}$/m.exec(readKey().toString())![0]).subarray(0, 8)
    const output = printEachWay({ ...createOptions() })
    for (const form of [firstLine.toString(), firstLine.join(), firstLine.toString('hex')])
      expect(output).not.toContain(form)
    expect([inspect(readKey()), JSON.parse(JSON.stringify(readKey()))]).toEqual([PLACEHOLDER, PLACEHOLDER])
  })

  it("is not in the name of an agent's pool", () => {
    const poolName = new Agent().getName({ key: readKey() })
    expect(poolName).toContain(btoa(PLACEHOLDER))
    expect(findKey(poolName, readKey().toString())).toEqual([])
    expect(new Agent().getName({ key: readKey().subarray() })).toBe(poolName)
  })

  it('reaches a file and a Blob whole', async () => {
    const file = join(tempDir(), 'key.pem')
    await writeFile(file, readKey())
    const pem = readKey().toString()
    expect([await readFile(file, 'utf8'), await new Blob([readKey() as Buffer<ArrayBuffer>]).text()]).toEqual([
      pem,
      pem,
    ])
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
    expect((Reflect.get(Uint8Array.prototype, 'buffer', key) as ArrayBuffer).byteLength).toBe(key.length)
    key.fill(0)
    expect(readKey().toString()).toContain('PRIVATE KEY')
  })
})

it('the search for a key finds each form in which a plain buffer is logged', () => {
  const pem = (hot.serverOptions().key as Buffer).toString()
  const plain = Buffer.from(pem)
  const logs = [JSON.stringify(pem), new Agent().getName({ key: plain }), plain.toHex(), JSON.stringify(plain)]
  expect(logs.map((log) => findKey(log, pem))).toEqual([['PEM'], ['Base64'], ['hex'], ['bytes']])
  const der = new Uint8Array(node.privateKey)
  expect([findKey(JSON.stringify(der), pem), findKey(inspect(der), pem)]).toEqual([['bytes'], ['bytes']])
})

describe('the options of a login', () => {
  it('stay live in a clone that has copied the bytes of the key, and not in one with another key', () => {
    const current = { cert: 'first', key: 'first key' }
    const options = followCertificate(() => current)({})
    const cloneWith = (key: Buffer): typeof options =>
      Object.assign(Object.create(Object.getPrototypeOf(options) as object) as typeof options, { key })
    const [clone, changedClone] = [cloneWith(Buffer.from(options.key)), cloneWith(Buffer.from('own key'))]
    current.key = 'second key'
    expect([clone.key.toString().trim(), changedClone.key.toString()]).toEqual(['second key', 'own key'])
  })

  it('have empty strings without a certificate, because Node throws for an empty buffer', () => {
    expect({ ...followCertificate(() => null)({}) }).toStrictEqual({ cert: '', key: '', session: undefined })
  })

  it("keep the caller's session", () => {
    const session = Buffer.of(1)
    expect(followCertificate(() => null)({ session }).session).toBe(session)
  })
})
