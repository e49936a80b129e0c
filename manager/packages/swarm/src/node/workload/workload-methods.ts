import { X509Certificate } from 'node:crypto'
import { fromJson, toBinary } from '@bufbuild/protobuf'
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { StructSchema } from '@bufbuild/protobuf/wkt'
import { Code, ConnectError } from '@connectrpc/connect'
import { decodeJwtSvid, verifyJwtSvid } from './jwt-svid.ts'
import type { WorkloadSource } from './workload-source.ts'

// Each field of these messages is a string, bytes or a message. So they are coded by their numbers, and a process that
// serves no workload loads no descriptors for them.

/** One call of the SPIFFE Workload API. */
export interface WorkloadMethod {
  /** A stream sends its answer again whenever that changes. */
  readonly isStream: boolean
  readonly answer: (source: WorkloadSource, request: Uint8Array) => Promise<Uint8Array>
}

function encode(fields: Readonly<Record<number, Uint8Array | string>>): Uint8Array {
  const writer = new BinaryWriter()
  for (const [number, value] of Object.entries(fields))
    writer.tag(Number(number), WireType.LengthDelimited).bytes(typeof value === 'string' ? Buffer.from(value) : value)
  return writer.finish()
}

function readStrings(request: Uint8Array, wanted: number): readonly string[] {
  const reader = new BinaryReader(request)
  const values: string[] = []
  try {
    while (reader.pos < reader.len) {
      const [number, type] = reader.tag()
      if (number === wanted && type === WireType.LengthDelimited) values.push(reader.string())
      else reader.skip(type, number)
    }
  } catch {
    throw new ConnectError('the request is malformed', Code.InvalidArgument)
  }
  return values
}

const readString = (request: Uint8Array, number: number): string => readStrings(request, number).at(-1) ?? ''

/** Concatenates the DER of all PEM blocks with this label. */
const toDer = (pem: string, label: 'CERTIFICATE' | 'PRIVATE KEY'): Buffer =>
  Buffer.concat(
    [...pem.matchAll(new RegExp(`-----BEGIN ${label}-----([^-]+)`, 'g'))].map(([, text = '']) =>
      Buffer.from(text, 'base64'),
    ),
  )

const fetchX509Svid: WorkloadMethod['answer'] = async (source) => {
  const { ca } = await source.bundle()
  const pem = source.certificate()
  const [chain, key] = [toDer(pem, 'CERTIFICATE'), toDer(pem, 'PRIVATE KEY')]
  const [spiffeId = ''] = /spiffe:\/\/[^,]+/.exec(new X509Certificate(pem).subjectAltName ?? '') ?? []
  return encode({ 1: encode({ 1: spiffeId, 2: chain, 3: key, 4: toDer(ca, 'CERTIFICATE') }) })
}

const fetchX509Bundles: WorkloadMethod['answer'] = async (source) => {
  const { trustDomain, ca } = await source.bundle()
  return encode({ 2: encode({ 1: `spiffe://${trustDomain}`, 2: toDer(ca, 'CERTIFICATE') }) })
}

const fetchJwtSvid: WorkloadMethod['answer'] = async (source, request) => {
  const [[audience = '', ...others], wantedId] = [new Set(readStrings(request, 1)), readString(request, 2)]
  if (audience === '') throw new ConnectError('the request has no audience; give one', Code.InvalidArgument)
  const jwt = await (others.length === 0 ? source.jwt(audience) : source.jwtForAll?.([audience, ...others]))
  if (jwt === undefined)
    throw new ConnectError('a JWT of this workload has one audience; request one JWT for each', Code.InvalidArgument)
  const { spiffeId, expiresAt } = decodeJwtSvid(jwt)
  if (wantedId !== '' && wantedId !== spiffeId)
    throw new ConnectError('this workload has another SPIFFE ID', Code.PermissionDenied)
  if (expiresAt <= source.now()) throw new ConnectError('the JWT has expired, and was not renewed', Code.Unavailable)
  return encode({ 1: encode({ 1: spiffeId, 2: jwt }) })
}

const fetchJwtBundles: WorkloadMethod['answer'] = async (source) => {
  const { trustDomain, jwks } = await source.bundle()
  // The keys have no `use`. JWT libraries skip a key with the use `jwt-svid`, which belongs into a SPIFFE bundle.
  return encode({ 1: encode({ 1: `spiffe://${trustDomain}`, 2: JSON.stringify({ keys: jwks.keys }) }) })
}

const validateJwtSvid: WorkloadMethod['answer'] = async (source, request) => {
  const [audience, jwt] = [readString(request, 1), readString(request, 2)]
  const { spiffeId, claims } = verifyJwtSvid(jwt, audience, await source.bundle(), source.now())
  return encode({ 1: spiffeId, 2: toBinary(StructSchema, fromJson(StructSchema, claims)) })
}

/** The calls by their paths. */
export const WORKLOAD_METHODS: ReadonlyMap<string, WorkloadMethod> = /* @__PURE__ */ new Map([
  ['/SpiffeWorkloadAPI/FetchX509SVID', { isStream: true, answer: fetchX509Svid }],
  ['/SpiffeWorkloadAPI/FetchX509Bundles', { isStream: true, answer: fetchX509Bundles }],
  ['/SpiffeWorkloadAPI/FetchJWTSVID', { isStream: false, answer: fetchJwtSvid }],
  ['/SpiffeWorkloadAPI/FetchJWTBundles', { isStream: true, answer: fetchJwtBundles }],
  ['/SpiffeWorkloadAPI/ValidateJWTSVID', { isStream: false, answer: validateJwtSvid }],
])
