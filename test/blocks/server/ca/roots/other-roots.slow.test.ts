import { execSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseCertificate, parseClusterId, verifyPeer } from 'leastwise/identity'
import { createManualClock, memoryStore, openCa, systemPorts } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { blocks } from '../../../../docs/blocks.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { collectWarnings } from '../../../../support/warnings.ts'
import { memoryCa, newCsr, newGrant } from '../../../machine/support.ts'

const ROOTS = JSON.parse(
  readFileSync(join(import.meta.dirname, '../../../../vectors/identity/other-roots.json'), 'utf8'),
) as Record<string, { readonly root: string; readonly key: string }>
const clock = createManualClock({ now: Date.UTC(2027, 0, 1) })

const refusalOf = async (options: object): Promise<string> =>
  await openCa({ store: memoryStore(), clock, ...options }).then(
    () => 'taken',
    (error: unknown) => (error as Error).message,
  )

/** The roots whose extensions are refused, with all that is wrong with them. */
const MENDABLE = [
  [
    'easy-rsa',
    /does not mark its basic constraints as critical, and has an issuer and a serial number[^;]*identifier;/,
  ],
  ['easy-rsa with P-384', /basic constraints as critical, and has an issuer and a serial number/],
  ['node-forge with only basic constraints', /basic constraints as critical, and has no subject key identifier;/],
  ['node-forge with extended usages', /basic constraints as critical, and has an extended key usage/],
  ['node-forge with issuer and serial', /bundle has an issuer and a serial number/],
  ['node-forge with only issuer and serial', /bundle has an issuer and a serial number/],
] as const

describe('a root of another tool', () => {
  it('is taken if it has the extensions of a root', async () => {
    const ca = await memoryCa({ clock, ...ROOTS['node-forge with critical constraints'] })
    expect(await ca.sign(await newCsr(), newGrant())).toContain('CERTIFICATE')
  })

  it.each(MENDABLE)('is refused with each true reason: %s', async (name, reasons) => {
    const message = await refusalOf(ROOTS[name]!)
    expect(message).toMatch(reasons)
    expect(message).not.toContain('not its own')
  })

  it('is refused with the same reasons for an external CA, and in a rotation', async () => {
    const [[name, reasons], ca] = [MENDABLE[0], await memoryCa({ clock })]
    expect(
      await refusalOf({ root: ROOTS[name]?.root, external: { urls: ['https://127.0.0.1:1/api/v1/cfssl/sign'] } }),
    ).toMatch(reasons)
    await expect(ca.rotateRoot(ROOTS[name])).rejects.toThrow(reasons)
  })

  it.each([
    ['node-forge with its default digest', /signature algorithm.*; sign with .*SHA-2/],
    ['node-forge with a negative serial', /serial number that is not positive.*; make it again/],
    ['node-forge with a zero serial', /serial number that is not positive.*; make it again/],
    ['node-forge without extensions', /has no extensions; make it again/],
    ['node-forge with 1024 bits', /public key.*; use .*RSA of 2048/],
    ['easy-rsa with a passphrase', /passphrase; decrypt it with openssl pkey/],
  ])('is refused with its cause and a remedy: %s', async (name, message) => {
    expect(await refusalOf(ROOTS[name]!)).toMatch(message)
  })
})

describe('the remedy in the manual [needs openssl]', requires('openssl'), () => {
  const manual = readFileSync(join(import.meta.dirname, '../../../../../examples/recipes/repair-a-root.md'), 'utf8')
  const commands = blocks(manual).at(-1)!.text
  const example = (name: string): string => new RegExp(`(?<=\`)${name}=[^\`]+`).exec(manual)![0]
  const KEY_ID = 'subjectKeyIdentifier=5c0e77a1'
  const NEW_ROOT = 'openssl req -x509 -config config -extensions root -days 3650 -subj /CN=shop -out root.pem'

  function openFolder(files: Readonly<Record<string, string>>) {
    const cwd = tempDir()
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
    const sh = (command: string, input = ''): string =>
      execSync(command, { cwd, input, stdio: 'pipe', encoding: 'utf8' })
    /** The arguments are what the table below the commands adds. */
    const repair = (lines: readonly string[] = [], flag = ''): string => {
      sh(`${commands.replace('> root.ext', `${lines.map((line) => `'${line}'`).join(' ')} $&`)} ${flag}`)
      return sh('cat new-root.pem')
    }
    /** Returns the fields before the extensions as one text, and then each extension. */
    const partsOf = (file: string): string[] =>
      sh(`openssl x509 -noout -text -certopt no_sigdump -in ${file}`)
        .split(/\n {12}(?=X509v3 |1\.2\.3)/)
        .map((part) => part.replaceAll(/\s+/g, ' ').trim())
    const changes = () => {
      const [before, after] = [partsOf('root.pem'), partsOf('new-root.pem')]
      return {
        lost: before.filter((part) => !after.includes(part)),
        added: after.filter((part) => !before.includes(part)),
      }
    }
    return { sh, repair, changes }
  }

  function createRoot(...extensions: readonly string[]) {
    const folder = openFolder({
      config: ['[req]', 'distinguished_name=dn', '[dn]', '[root]', ...extensions, ''].join('\n'),
    })
    folder.sh(`${NEW_ROOT} -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout root.key`)
    return { ...folder, root: folder.sh('cat root.pem'), key: folder.sh('cat root.key') }
  }

  it.each(MENDABLE)('gives a root that is taken: %s', async (name) => {
    const { root, key } = ROOTS[name]!
    const refusal = await refusalOf({ root, key })
    expect(refusal).toContain('docs/guides/ca.md#if-your-root-is-refused')
    const { sh, repair } = openFolder({ 'root.pem': root, 'root.key': key })
    const clears = refusal.includes('extended key usage')
    const usage = clears || parseCertificate(root).keyUsage === null ? [example('keyUsage')] : []
    const ca = await memoryCa({ clock, root: repair(usage, clears ? '-clrext' : ''), key })
    // Software that has the former root trusts the new certificates.
    const issued = await ca.sign(await newCsr(), newGrant())
    expect(sh(`openssl verify -attime ${clock.now() / 1000} -CAfile root.pem`, issued)).toContain('OK')
    expect(await ca.crl()).toContain('X509 CRL')
  })

  it.each(['CA:TRUE', 'CA:TRUE, pathlen:0', 'CA:FALSE'])('keeps %s, each field and each other extension', (limits) => {
    const { repair, changes } = createRoot(
      `basicConstraints=${limits}`,
      KEY_ID,
      'keyUsage=keyCertSign',
      'extendedKeyUsage=clientAuth',
      'nameConstraints=permitted;DNS:.internal,excluded;IP:10.0.0.0/255.0.0.0',
      'certificatePolicies=1.2.4',
      '1.2.3=critical,ASN1:UTF8String:private',
    )
    repair()
    expect(changes()).toEqual({
      lost: [`X509v3 Basic Constraints: ${limits}`],
      added: [`X509v3 Basic Constraints: critical ${limits}`],
    })
  })

  it('fails with the key of another root, which no deployed agent would trust', () => {
    const { root } = createRoot('basicConstraints=CA:true')
    const { sh, repair } = openFolder({ 'root.pem': root, 'root.key': createRoot(KEY_ID).key })
    expect(repair).toThrow('Command failed')
    expect(sh('ls *.pem')).toBe('root.pem\n')
  })

  it('fails for an intermediate, which would lose the limits of its root', () => {
    const { sh, repair } = createRoot('basicConstraints=CA:true')
    sh('mv root.pem above; mv root.key above.key')
    sh(`${NEW_ROOT.replace('shop', 'issuer')} -CA above -CAkey above.key -newkey ed25519 -nodes -keyout root.key`)
    expect(repair).toThrow('verification failed')
    expect(sh('ls *.pem')).toBe('root.pem\n')
  })

  it('gives basic constraints to a root without extensions', async () => {
    const { root, key } = ROOTS['node-forge without extensions']!
    const { sh } = openFolder({ 'root.pem': root, 'root.key': key })
    sh(commands.replace(/.*/, example('limits')))
    const ca = await memoryCa({ clock, key, root: sh('cat new-root.pem') })
    expect(await ca.sign(await newCsr(), newGrant())).toContain('CERTIFICATE')
  })

  it('lets a strict client accept the host certificates of a CA that keeps the former root', async () => {
    const { root, key, sh, repair } = createRoot('basicConstraints=critical,CA:true', KEY_ID)
    collectWarnings()
    await using ca = await openCa({ store: memoryStore(), root, key })
    const issued = await ca.signHost(await newCsr(), { hosts: ['api.internal'] })
    repair([example('keyUsage')])
    expect(() => sh('openssl verify -x509_strict -CAfile root.pem', issued)).toThrow('key usage')
    expect(sh('openssl verify -x509_strict -CAfile new-root.pem', issued)).toContain('OK')
  })

  it("removes only the extended key usage of Helm's root, which verifyPeer names", async () => {
    const kept = [KEY_ID, example('keyUsage')]
    const helm = createRoot(
      'basicConstraints=critical,CA:true,pathlen:1',
      'extendedKeyUsage=serverAuth,clientAuth',
      ...kept,
    )
    const ca = await memoryCa({ key: helm.key, root: helm.repair(kept, '-clrext') })
    expect(helm.changes()).toEqual({ lost: [expect.stringContaining('Extended Key Usage')], added: [] })
    const issued = await ca.sign(await newCsr(), newGrant())
    expect(helm.sh('openssl verify -CAfile root.pem', issued)).toContain('OK')
    const trust = { ...systemPorts, clusterId: parseClusterId(ca.clusterId), roots: [parseCertificate(helm.root)] }
    await expect(verifyPeer([parseCertificate(issued)], trust)).rejects.toThrow('the root has an extended key usage')
  })

  it.each([
    ['permitted;DNS:internal', 'does not mark its name constraints as critical'],
    ['permitted;DNS:.internal', 'begins with a dot'],
    ['critical,permitted;DNS:.internal', 'begins with a dot'],
  ])('leaves a root with %s limited to its domain', async (constraint, reason) => {
    const { root, key, repair } = createRoot(
      'basicConstraints=critical,CA:true',
      KEY_ID,
      `nameConstraints=${constraint}`,
    )
    await expect(memoryCa({ root, key })).rejects.toThrow(reason)
    const warnings = collectWarnings()
    await using ca = await openCa({
      store: memoryStore(),
      key,
      root: repair(['nameConstraints', 'keyUsage'].map(example)),
    })
    const csr = await newCsr()
    expect(await ca.signHost(csr, { hosts: ['api.internal'] })).toContain('CERTIFICATE')
    await expect(ca.signHost(csr, { hosts: ['bank.example'] })).rejects.toThrowCode('GRANT_OUTSIDE_ISSUER')
    await expect(ca.sign(csr, newGrant())).rejects.toThrowCode('GRANT_OUTSIDE_ISSUER')
    expect(warnings()).toEqual([expect.stringContaining('cannot replace this root')])
  })
})
