import { deepStrictEqual, ok } from 'node:assert'
import { createPublicKey } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { encode } from 'cborg'
import { canonicalJson } from '../../../blocks/trust/src/json/canonical-json.ts'
import { readObject } from '../../../blocks/trust/src/json/read-json.ts'
import { isSignedCose, isSignedEnvelope } from '../../../blocks/trust/src/node/images/notation.ts'
import { readFromTar } from '../../../blocks/trust/src/node/sources/tar-file.ts'
import { createTrust } from '../../../blocks/trust/src/verify/trust.ts'
import { keyOfSigner } from '../../../packages/identity/src/node/signer.ts'
import { readStrictJson } from '../../../packages/identity/src/services/federation/bundle.ts'
import { canonical, type DialectName, type Forge, forge, keyOf } from '../../blocks/trust/forge.ts'
import { tarEntry, writeTarChecksum } from '../../blocks/trust/tar-entry.ts'
import { fixedSigner, NOW, P256_KEY, signP256 } from '../pki.ts'
import { attempt, isSame, type Target, type Targets } from '../target.ts'

/** Our JSON values in the form that `JSON.parse` returns. */
function plain(value: unknown): unknown {
  if (value instanceof Map)
    return Object.fromEntries([...(value as Map<string, unknown>)].map(([name, member]) => [name, plain(member)]))
  if (Array.isArray(value)) return value.map(plain)
  return typeof value === 'object' && value !== null && 'digits' in value ? Number(value.digits) : value
}

function fixedRepository(dialect: DialectName): Forge {
  const made = forge(dialect)
  const { root, timestamp, snapshot, targets } = made
  const team = { ...targets, name: 'targets/team', paths: ['team/*'], targets: { 'team/a': { text: 'a' } } }
  targets.delegations = [team]
  for (const [number, role] of [root, timestamp, snapshot, targets, team].entries()) {
    const privateKey = keyOfSigner(fixedSigner(number))!
    role.keys = [keyOf(dialect, { privateKey, publicKey: createPublicKey(privateKey) })]
  }
  made.publish()
  return made
}

/** The first byte chooses a role. It also says whether the rest is its file, or content that its own key signs. */
function metadata(dialect: DialectName): Target {
  const made = fixedRepository(dialect)
  const roles = ['root', 'timestamp', 'snapshot', 'targets']
  const files = roles.map((role) => made.files.get(role === 'root' ? '1.root.json' : `${role}.json`)!)
  const signedOf = (file: string): unknown => (JSON.parse(file) as { signed: unknown }).signed
  return {
    files: /^trust\/src\/(dialect|verify|json\/fields)/,
    seeds: [...files, ...files.map((file) => canonical(signedOf(file)))].map((text, at) => `${at}${text}`),
    inputs: 300,
    run: async (input) => {
      const [kind, text] = [(input[0] ?? 0) % 8, input.toString('utf8', 1)]
      const content = attempt(() => JSON.parse(canonical(JSON.parse(text))) as unknown)
      if (content === undefined) return false
      for (const changes of [made.edits, made.damage]) changes.clear()
      if (kind < 4) made.damage.set(roles[kind]!, () => text)
      else
        made.edits.set(roles[kind - 4]!, (body) => {
          for (const name of Object.keys(body)) Reflect.deleteProperty(body, name)
          Object.assign(body, content)
        })
      made.publish()
      made.parts.kept = null
      made.parts.asked.length = 0
      await (await createTrust(made.pinned(), made.parts)).refresh()
      if (kind < 4) deepStrictEqual(signedOf(text), signedOf(files[kind]!), 'changed metadata verifies')
      return true
    },
  }
}

const DIGEST = `sha256:${'a'.repeat(64)}`
const PAYLOAD = Buffer.from(JSON.stringify({ targetArtifact: { digest: DIGEST } }))
const [CONTENT, SCHEME] = ['application/vnd.cncf.notary.payload.v1+json', 'io.cncf.notary.signingScheme']

function signedCose(): { readonly envelope: Buffer; readonly signed: readonly Buffer[] } {
  const text = (value: string): Buffer => Buffer.concat([Buffer.of(0x78, value.length), Buffer.from(value)])
  const fields = [Buffer.of(0xa4, 1, 0x26, 2, 0x81), text(SCHEME), Buffer.of(3), text(CONTENT), text(SCHEME)]
  const head = Buffer.concat([...fields, text('notary.x509')])
  const parts = [head, Buffer.alloc(0), PAYLOAD].map((part) => encode(part))
  const signature = encode(signP256(Buffer.concat([Buffer.from('\x84\x6aSignature1', 'latin1'), ...parts])))
  const unprotected = Buffer.from('a2182181420102616182f5f6', 'hex')
  return {
    envelope: Buffer.concat([Buffer.of(0xd2, 0x84), parts[0]!, unprotected, parts[2]!, signature]),
    signed: [head, PAYLOAD],
  }
}

export const trustTargets: Targets = {
  json: () => ({
    files: /strict-json|federation\/bundle|^trust\/src\/json\/(read|canonical)-json/,
    seeds: [
      '{"a":[1,-2,{"b":null}],"signed":{"x":"y\\n\\u00fc\\ud83d\\ude00","z":[true,false]},"ü":""}',
      '{"signed":{"a":1,"b":{"c":"d"}}}',
      ' [1.5e3, -0.1E-2, "\\"\\\\\\/"] ',
    ],
    words: ['\\u', '\\ud800', '"__proto__":1,', '{"a":', '9007199254740993', '\ufeff', '\uffff', '😀'],
    inputs: 10_000,
    run: (input) => {
      const text = input.toString()
      const [ours, theirs] = [readStrictJson(text), attempt(() => JSON.parse(text) as unknown)]
      if (ours !== undefined) deepStrictEqual(plain(ours), theirs, 'JSON.parse reads another value')
      const { members, bytesOf } = readObject(input)
      deepStrictEqual(plain(members), theirs, 'JSON.parse reads other metadata')
      for (const [name, value] of members)
        ok(isSame(bytesOf(name)!, canonicalJson(value)), 'the bytes are not canonical')
      return true
    },
  }),

  tuf: () => metadata('tuf'),
  notary: () => metadata('notary'),

  notation: () => {
    const key = createPublicKey(P256_KEY)
    const head = Buffer.from(JSON.stringify({ alg: 'ES256', cty: CONTENT, crit: [SCHEME], [SCHEME]: 'notary.x509' }))
    const signed = { protected: head.toString('base64url'), payload: PAYLOAD.toString('base64url') }
    const signature = signP256(Buffer.from(`${signed.protected}.${signed.payload}`)).toString('base64url')
    const cose = signedCose()
    return {
      files: /^trust\/src\/node\/images\/notation/,
      seeds: [cose.envelope, JSON.stringify({ ...signed, signature })],
      inputs: 4000,
      isRefusal: ({ message }) => /^CBOR |call stack/.test(message),
      run: (input) => {
        const isJson = input[0] === 0x7b
        if (!(isJson ? isSignedEnvelope : isSignedCose)(input, DIGEST, key, NOW)) return false
        if (isJson) {
          const given = JSON.parse(input.toString()) as typeof signed
          ok(given.protected === signed.protected && given.payload === signed.payload, 'a changed envelope verifies')
        } else
          ok(
            cose.signed.every((part) => input.includes(part)),
            'a changed COSE envelope verifies',
          )
        return true
      },
    }
  },

  tar: (scratch) => {
    const path = join(scratch, 'metadata.tar')
    const [timestamp, end] = [tarEntry('m/timestamp.json', '0', '{}'), Buffer.alloc(512)]
    const names = [[], [tarEntry('x', 'L', 'm/root.json\0')], [tarEntry('x', 'x', '20 path=m/root.json\n')]]
    return {
      files: /tar-file/,
      seeds: names.map((name) => Buffer.concat([timestamp, ...name, tarEntry('m/root.json', '0', '{"a":1}'), end])),
      words: ['77777777777', '777777777777', '-1', ' path='],
      inputs: 600,
      isRefusal: ({ message }) => message.includes('tar file'),
      run: async (input) => {
        // Anybody can correct a checksum.
        for (let at = 0; at + 512 <= input.length; at += 512) {
          const header = input.subarray(at, at + 512)
          if (header.toString('latin1', 257, 262) === 'ustar') writeTarChecksum(header)
        }
        writeFileSync(path, input)
        const file = await readFromTar(path, 'root.json', 100)
        ok(
          file === null || (file.length <= 101 && input.includes(Buffer.from(file))),
          'the file is not from the archive',
        )
        return file !== null
      },
    }
  },
}
