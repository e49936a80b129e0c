import { openSigner, systemVerifier } from 'leastwise/identity/node'
import {
  type AuthorityCommand,
  type AuthorityState,
  type Certificate,
  clusterAuthority,
  DEFAULT_LIFETIME_MS,
  parseCertificate,
} from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it } from 'vitest'
import { importAuthority } from '../../../../blocks/membership/src/rotation/import-authority.ts'
import { encodeElement, encodeSequence, encodeText } from '../../../../packages/identity/src/der/writer.ts'
import {
  authorityKeyId,
  basicConstraints,
  CA,
  CLIENT,
  CN,
  extKeyUsage,
  type ForgedExtension,
  type Forgery,
  forge,
  forgeName,
  keyUsage,
  SERVER,
  subjectKeyId,
  twinOf,
} from '../../../packages/identity/support/forge.ts'
import { apply, crossed, founded, foundedOn, start, type TestRoot, testRoot } from '../support/rotation-support.ts'

const NOW = Date.UTC(2026, 11, 1)
const EMAIL_USE = '1.3.6.1.5.5.7.3.4'
const BOUND: ForgedExtension = {
  type: '2.5.29.30',
  critical: true,
  value: encodeSequence(encodeElement(0xa0, encodeSequence(encodeText(0x82, 'example')))),
}

let old: TestRoot
let next: TestRoot
let third: TestRoot
let crossNext: Certificate
let crossThird: Certificate
beforeAll(async () => {
  old = await testRoot('swarm-ca', NOW)
  next = await testRoot('swarm-ca-2', NOW)
  third = await testRoot('swarm-ca-3', NOW)
  crossNext = await crossed(next, old, NOW)
  crossThird = await crossed(third, old, NOW)
})

/** Returns a root with the key of the given root, and with the given changes. */
async function variant({ certificate, privateKey }: TestRoot, change: Partial<Forgery>): Promise<TestRoot> {
  const subject = change.subject ?? certificate.subject.der
  const made = await forge({
    ...twinOf(certificate),
    issuer: subject,
    signer: openSigner(privateKey),
    extensions: [...CA, subjectKeyId(certificate.subjectKeyId!)],
    ...change,
  })
  return { certificate: parseCertificate(made), privateKey }
}

/** Cross-signs `of` with the key of `by`, without the checks of `crossSignRoot`. */
async function forcedTwin(
  of: TestRoot,
  by: TestRoot,
  extensions: readonly ForgedExtension[] = CA,
): Promise<Certificate> {
  const identifiers = [subjectKeyId(of.certificate.subjectKeyId!), authorityKeyId(by.certificate.subjectKeyId!)]
  const issuer = by.certificate.subject.der
  const signer = openSigner(by.privateKey)
  return parseCertificate(
    await forge({ ...twinOf(of.certificate), issuer, signer, extensions: [...extensions, ...identifiers] }),
  )
}

const refused = (state: AuthorityState, command: AuthorityCommand, code = 'ROTATION_TARGET_UNFIT'): void => {
  expect(() => clusterAuthority.decide(state, command)).toThrowCode(code)
}

describe('a new target root after an abandoned target', () => {
  const begin: AuthorityCommand = { type: 'begin-reissue', now: NOW }

  it('must differ from it in name, key and key identifier, or its nodes would count as migrated', async () => {
    const reissued = apply(foundedOn(old, NOW), start(next, crossNext, NOW), begin)
    const renamed = await variant(next, { subject: forgeName([CN, 'swarm-ca-9']) })
    const sameId = await variant(third, { extensions: [...CA, subjectKeyId(next.certificate.subjectKeyId!)] })
    const sameName = await variant(third, { subject: next.certificate.subject.der })
    const stale = apply(reissued, start(third, crossThird, NOW), begin)
    const reverting = apply(reissued, { type: 'abort-rotation', now: NOW })
    for (const alike of [renamed, sameId, sameName]) {
      const command = start(alike, await forcedTwin(alike, old), NOW)
      refused(reissued, command)
      refused(reverting, command)
    }
    const command = start(renamed, await forcedTwin(renamed, old), NOW)
    refused(stale, command)
    // The similarity is allowed if the abandoned target has issued nothing.
    expect(() =>
      clusterAuthority.decide(apply(foundedOn(old, NOW), start(next, crossNext, NOW)), command),
    ).not.toThrow()
  })

  it('may be the abandoned target itself', () => {
    const state = apply(foundedOn(old, NOW), start(next, crossNext, NOW), begin, start(third, crossThird, NOW), begin)
    const back = founded(apply(state, start(next, crossNext, NOW)))
    expect(back.rotation?.target?.root.certificate).toBe(next.certificate.pem)
  })
})

describe('a current root with a path length limit or name constraints', () => {
  const SHAPES: readonly (readonly ForgedExtension[])[] = [
    [keyUsage(0x06), basicConstraints(true, 0)],
    [...CA, BOUND],
  ]

  it('cannot cross-sign with a path length of zero or name constraints', async () => {
    for (const extensions of SHAPES) {
      const narrow = await variant(old, { extensions: [...extensions, subjectKeyId(old.certificate.subjectKeyId!)] })
      const state = foundedOn(narrow, NOW)
      await expect(crossed(next, narrow, NOW)).rejects.toThrowCode('AUTHORITY_UNFIT')
      refused(state, start(next, await forcedTwin(next, narrow), NOW))
    }
  })

  it('allows only as many CAs below it as its path length', async () => {
    const extensions = [keyUsage(0x06), basicConstraints(true, 1), subjectKeyId(old.certificate.subjectKeyId!)]
    const narrow = await variant(old, { extensions })
    const signed = await crossed(next, narrow, NOW)
    expect(() => clusterAuthority.decide(foundedOn(narrow, NOW), start(next, signed, NOW))).not.toThrow()
    const intermediate = await below(next)
    const command = start(next, signed, NOW)
    const root = { ...command.root, intermediates: [intermediate.pem] }
    refused(foundedOn(narrow, NOW), { ...command, root })
    const wide = start(next, crossNext, NOW)
    expect(() => clusterAuthority.decide(foundedOn(old, NOW), { ...wide, root })).not.toThrow()
    // The path length of the cross-signed certificate applies too, even if the new root has no limit.
    const tight = start(next, await forcedTwin(next, old, [keyUsage(0x06), basicConstraints(true, 0)]), NOW)
    refused(foundedOn(old, NOW), { ...tight, root })
    expect(() => clusterAuthority.decide(foundedOn(old, NOW), tight)).not.toThrow()
  })
})

/** Returns an intermediate that `root` has signed, with the given changes. */
async function below(root: TestRoot, change: Partial<Forgery> = {}): Promise<Certificate> {
  const made = await forge({
    subject: forgeName([CN, 'Issuing CA']),
    publicKey: third.certificate.publicKey,
    notBefore: root.certificate.notBefore,
    notAfter: root.certificate.notAfter,
    issuer: root.certificate.subject.der,
    signer: openSigner(root.privateKey),
    extensions: [...CA, subjectKeyId(new Uint8Array(20).fill(7)), authorityKeyId(root.certificate.subjectKeyId!)],
    ...change,
  })
  return parseCertificate(made)
}

describe('a target root that no peer would accept', () => {
  it('is refused before anything is issued under it', async () => {
    const state = foundedOn(old, NOW)
    const id = subjectKeyId(next.certificate.subjectKeyId!)
    for (const extensions of [
      [...CA, extKeyUsage(SERVER, CLIENT), id],
      [keyUsage(0x06), { type: '2.5.29.19', value: basicConstraints(true).value }, id],
      [...CA, id, authorityKeyId(new Uint8Array(20).fill(1))],
      [...CA, id, { type: '1.2.3.4', critical: true as const, value: Uint8Array.of(5, 0) }],
    ]) {
      const target = await variant(next, { extensions })
      refused(state, start(target, await forcedTwin(target, old), NOW))
    }
    refused(state, start(next, await forcedTwin(next, old, [...CA, extKeyUsage(EMAIL_USE)]), NOW))
  })

  it('is refused with an intermediate that it has not signed, or that cannot issue', async () => {
    const state = foundedOn(old, NOW)
    const command = start(next, crossNext, NOW)
    const withIntermediate = (pem: string): AuthorityCommand => ({
      ...command,
      root: { ...command.root, intermediates: [pem] },
    })
    refused(state, withIntermediate((await below(old)).pem))
    const ids = [subjectKeyId(new Uint8Array(20).fill(7)), authorityKeyId(next.certificate.subjectKeyId!)]
    refused(state, withIntermediate((await below(next, { extensions: [...CA, extKeyUsage(EMAIL_USE), ...ids] })).pem))
    refused(state, withIntermediate('garbage'), 'CERTIFICATE_MALFORMED')
  })
})

describe('an import of an intermediate', () => {
  const take = async (intermediate: Certificate, root: TestRoot = next): Promise<unknown> =>
    await importAuthority({
      chain: [intermediate.pem, root.certificate.pem],
      signer: openSigner(third.privateKey),
      privateKey: null,
      now: NOW,
      lifetimeMs: DEFAULT_LIFETIME_MS,
      verifier: systemVerifier,
    })

  it('is refused if no peer would accept the certificates that it issues', async () => {
    await expect(take(await below(next))).resolves.toBeDefined()
    const ids = [subjectKeyId(new Uint8Array(20).fill(7)), authorityKeyId(next.certificate.subjectKeyId!)]
    const both = await below(next, { extensions: [...CA, extKeyUsage(SERVER, CLIENT), ...ids] })
    await expect(take(both)).resolves.toBeDefined()
    const uses = await below(next, { extensions: [...CA, extKeyUsage(EMAIL_USE), ...ids] })
    await expect(take(uses)).rejects.toThrowCode('AUTHORITY_UNFIT')
    // The root has signed this certificate, but its authority key identifier names another key.
    const other = [...CA, subjectKeyId(new Uint8Array(20).fill(7)), authorityKeyId(new Uint8Array(20).fill(1))]
    await expect(take(await below(next, { extensions: other }))).rejects.toThrowCode('AUTHORITY_CHAIN_INVALID')
    const bound = await variant(next, { extensions: [...CA, BOUND, subjectKeyId(next.certificate.subjectKeyId!)] })
    await expect(take(await below(bound), bound)).rejects.toThrowCode('AUTHORITY_UNFIT')
  })
})
