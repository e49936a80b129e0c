// Converts the record of an identity to the JSON that both storages keep, and back. Bytes are in base64.

import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import type { TlsIdentity } from '@leastwise/mtls/tls/options/tls-options.ts'
import { type Credentials, credentialsOf } from '@leastwise/protocol/credentials.ts'
import type { IdentityRecord } from './identity-record.ts'

type CredentialsJson = Record<keyof TlsIdentity, string>

interface PendingKeyJson {
  readonly privateKey: string
  /** The certificate request, in PEM. */
  readonly csr: string
  /** A record of release 0.7 or older lacks this field. */
  readonly returns?: readonly string[] | undefined
}

/** The stored form of an {@link IdentityRecord}. */
export interface IdentityJson {
  readonly credentials: CredentialsJson | null
  readonly pendingKey: PendingKeyJson | null
  readonly previous: CredentialsJson | null
  readonly formerRoots: readonly string[]
  /** A record of release 0.6 or older lacks this field. */
  readonly keyLinks?: string
  /** A record of release 0.10 or older lacks this field. */
  readonly host?: IdentityRecord['host']
}

export const toBase64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')

/** @param request - The certificate request for this key, in PEM or DER. */
export function pendingKeyOf(privateKey: Uint8Array, request: string | Uint8Array): PendingKey {
  const { publicKey, pem } = parseCsr(request)
  return { privateKey, publicKey, csr: Buffer.from(pem) }
}

function encodeCredentials({ privateKey, certificateChain, trustBundle }: Credentials): CredentialsJson {
  return { privateKey: toBase64(privateKey), certificateChain, trustBundle }
}

function decodeCredentials(json: CredentialsJson): Credentials {
  return credentialsOf({ ...json, privateKey: Buffer.from(json.privateKey, 'base64') })
}

function encodePendingKey({ privateKey, csr, returns }: NonNullable<IdentityRecord['pendingKey']>): PendingKeyJson {
  return { privateKey: toBase64(privateKey), csr: Buffer.from(csr).toString(), ...(returns && { returns }) }
}

function decodePendingKey({ privateKey, csr, returns }: PendingKeyJson): IdentityRecord['pendingKey'] {
  return { ...pendingKeyOf(Buffer.from(privateKey, 'base64'), csr), returns }
}

export function encodeIdentity(record: IdentityRecord): IdentityJson {
  const { credentials, pendingKey, previous, formerRoots, keyLinks, host } = record
  return {
    credentials: credentials && encodeCredentials(credentials),
    pendingKey: pendingKey && encodePendingKey(pendingKey),
    previous: previous && encodeCredentials(previous),
    formerRoots,
    keyLinks: toBase64(keyLinks),
    ...(host !== undefined && { host }),
  }
}

export function decodeIdentity(json: IdentityJson): IdentityRecord {
  const { credentials, pendingKey, previous, formerRoots, keyLinks = '', host } = json
  return {
    credentials: credentials && decodeCredentials(credentials),
    pendingKey: pendingKey && decodePendingKey(pendingKey),
    previous: previous && decodeCredentials(previous),
    formerRoots,
    keyLinks: Buffer.from(keyLinks, 'base64'),
    host,
  }
}
