import { createNodeKey, exportPrivateKey } from 'leastwise/identity/node'
import { type Certificate, parseCertificate } from 'leastwise/identity/parts'
import { encodeText } from '../../../../packages/identity/src/der/writer.ts'
import {
  authorityKeyId,
  basicConstraints,
  CN,
  extKeyUsage,
  forge,
  forgeName,
  keyUsage,
  SERVER,
  subjectKeyId,
} from '../../../packages/identity/support/forge.ts'
import { altNames, ipName, keyId } from '../../../packages/identity/support/forged-names.ts'
import { DAY_MS, HOUR_MS } from '../../external/support/external-support.ts'

export interface ServerIdentity {
  readonly root: Certificate
  readonly key: string
  readonly cert: string
}

const pemKey = (der: Uint8Array): string =>
  `-----BEGIN PRIVATE KEY-----\n${Buffer.from(der).toString('base64')}\n-----END PRIVATE KEY-----\n`

/** Returns a server certificate with its own root. It is for `localhost` and `name`, by default 127.0.0.1. */
export async function serverIdentity(name: Uint8Array = ipName(127, 0, 0, 1)): Promise<ServerIdentity> {
  const [rootKey, key] = [createNodeKey(), createNodeKey()]
  const rootName = forgeName([CN, 'servers'])
  const times = { notBefore: Date.now() - HOUR_MS, notAfter: Date.now() + DAY_MS }
  const root = parseCertificate(
    await forge({
      ...{ issuer: rootName, subject: rootName, publicKey: rootKey.publicKey, signer: rootKey, ...times },
      extensions: [keyUsage(0x06), basicConstraints(true), subjectKeyId(keyId(1))],
    }),
  )
  const names = altNames(encodeText(0x82, 'localhost'), name)
  const leaf = parseCertificate(
    await forge({
      ...{ issuer: rootName, subject: forgeName([CN, 'server']), publicKey: key.publicKey, signer: rootKey, ...times },
      extensions: [keyUsage(0x80), extKeyUsage(SERVER), basicConstraints(false), authorityKeyId(keyId(1)), names],
    }),
  )
  return { root, key: pemKey(exportPrivateKey(key)), cert: leaf.pem }
}
