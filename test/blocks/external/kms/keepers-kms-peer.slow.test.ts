import { createServer } from 'node:http2'
import { join } from 'node:path'
import {
  create,
  createFileRegistry,
  type DescMessage,
  type DescService,
  fromBinary,
  type Message,
  toBinary,
} from '@bufbuild/protobuf'
import {
  FileDescriptorProtoSchema,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
} from '@bufbuild/protobuf/wkt'
import { Code, ConnectError, createConnectRouter } from '@connectrpc/connect'
import * as fc from 'fast-check'
import { kmsWrapper } from 'leastwise/raftlog/node/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { startPlugIn } from './keepers-plug-in.ts'

const KEY = new Uint8Array(32).fill(0x33)

type Plain = Message & Readonly<Record<string, unknown>>

/** The API, described independently of the package's `.proto` file. */
function describeApi(): DescService {
  const field = (name: string, number: number, type: Type, typeName = '') => ({
    name,
    number,
    type,
    typeName,
    label: typeName === '' ? Label.OPTIONAL : Label.REPEATED,
  })
  const { BYTES, STRING, MESSAGE } = Type
  const annotations = {
    name: 'AnnotationsEntry',
    field: [field('key', 1, STRING), field('value', 2, BYTES)],
    options: { mapEntry: true },
  }
  const method = (name: string) => ({ name, inputType: `.v2.${name}Request`, outputType: `.v2.${name}Response` })
  const file = create(FileDescriptorProtoSchema, {
    name: 'api.proto',
    package: 'v2',
    syntax: 'proto3',
    messageType: [
      { name: 'StatusRequest' },
      {
        name: 'StatusResponse',
        field: [field('version', 1, STRING), field('healthz', 2, STRING), field('key_id', 3, STRING)],
      },
      { name: 'EncryptRequest', field: [field('plaintext', 1, BYTES), field('uid', 2, STRING)] },
      {
        name: 'EncryptResponse',
        field: [
          field('ciphertext', 1, BYTES),
          field('key_id', 2, STRING),
          field('annotations', 3, MESSAGE, '.v2.EncryptResponse.AnnotationsEntry'),
        ],
        nestedType: [annotations],
      },
      {
        name: 'DecryptRequest',
        field: [
          field('ciphertext', 1, BYTES),
          field('uid', 2, STRING),
          field('key_id', 3, STRING),
          field('annotations', 4, MESSAGE, '.v2.DecryptRequest.AnnotationsEntry'),
        ],
        nestedType: [annotations],
      },
      { name: 'DecryptResponse', field: [field('plaintext', 1, BYTES)] },
    ],
    service: [{ name: 'KeyManagementService', method: ['Status', 'Encrypt', 'Decrypt'].map(method) }],
  })
  return createFileRegistry(file, () => undefined).getService('v2.KeyManagementService')!
}

const api = describeApi()
const read = (schema: DescMessage, bytes: Uint8Array): Plain => fromBinary(schema, bytes)
const write = (schema: DescMessage, fields: Readonly<Record<string, unknown>>): Uint8Array<ArrayBuffer> =>
  new Uint8Array(toBinary(schema, create(schema, fields)))
const messages = (name: 'status' | 'encrypt' | 'decrypt') => api.method[name]!

/** Serves the API on a unix socket with `@connectrpc/connect`. */
async function startPeer(): Promise<{ readonly socketPath: string; readonly seen: Plain[] }> {
  const seen: Plain[] = []
  const flip = (bytes: Uint8Array): Uint8Array => bytes.map((byte) => byte ^ 0x5a)
  const router = createConnectRouter({ connect: false, grpcWeb: false })
  router.service(api, {
    status: () => ({ version: 'v2', healthz: 'ok', keyId: 'key-1' }),
    encrypt: (request: Plain) => {
      seen.push(request)
      const annotations = { 'a.example': Uint8Array.of(1), 'b.example': new Uint8Array(0) }
      return { ciphertext: flip(request['plaintext'] as Uint8Array), keyId: 'key-1', annotations }
    },
    decrypt: (request: Plain) => {
      seen.push(request)
      if (request['keyId'] !== 'key-1') throw new ConnectError('no such key', Code.NotFound)
      return { plaintext: flip(request['ciphertext'] as Uint8Array) }
    },
  } as never)
  const server = createServer((request, response) => {
    const handler = router.handlers.find(({ requestPath }) => requestPath === request.url)!
    const header = new Headers(
      Object.entries(request.headers).flatMap(([name, value]) =>
        name.startsWith(':') || typeof value !== 'string' ? [] : [[name, value] satisfies [string, string]],
      ),
    )
    const answer = async (): Promise<void> => {
      const {
        status,
        header: headers,
        body,
        trailer,
      } = await handler({
        httpVersion: '2.0',
        url: `http://localhost${request.url}`,
        method: request.method,
        header,
        body: request,
        signal: new AbortController().signal,
      })
      response.writeHead(status, Object.fromEntries(headers ?? []))
      if (body instanceof Uint8Array) response.write(body)
      else if (body != null) for await (const chunk of body) response.write(chunk)
      response.addTrailers(Object.fromEntries(trailer ?? []))
      response.end()
    }
    void answer()
  })
  const socketPath = join(tempDir(), 'kms.sock')
  await new Promise<void>((resolve) => server.listen(socketPath, resolve))
  onTestFinished(() => {
    server.close()
  })
  return { socketPath, seen }
}

describe('a plug-in built with Connect', () => {
  it('wraps and unwraps a key', async () => {
    const { socketPath, seen } = await startPeer()
    const wrapped = await kmsWrapper({ socketPath }).wrap(KEY)
    expect(await kmsWrapper({ socketPath }).unwrap(wrapped)).toEqual(KEY)
    expect(seen).toHaveLength(3)
    expect(seen[0]!['plaintext']).toHaveLength(32)
    for (const request of seen.slice(1)) {
      expect(request).toMatchObject({ keyId: 'key-1' })
      expect(request['annotations']).toEqual({ 'a.example': Uint8Array.of(1), 'b.example': new Uint8Array(0) })
    }
    const at = Buffer.from(wrapped).indexOf('key-1')
    expect(await kmsWrapper({ socketPath }).unwrap(wrapped.with(at, 0x4b))).toBeNull()
  })
})

describe('the messages of a plug-in', () => {
  async function start() {
    const plugIn = await startPlugIn()
    onTestFinished(plugIn.close)
    return { methods: plugIn.methods, wrapper: kmsWrapper({ socketPath: plugIn.socketPath }) }
  }
  const domain = fc.stringMatching(/^[a-z0-9]{1,12}\.[a-z0-9]{1,12}$/)
  const bytes = (maxLength: number) => fc.uint8Array({ minLength: 1, maxLength }).map((array) => new Uint8Array(array))
  const sealed = fc.record({
    ciphertext: bytes(1024),
    keyId: fc.string({ minLength: 1, maxLength: 40, unit: 'grapheme' }).map((id) => `k${id}`),
    annotations: fc
      .uniqueArray(fc.record({ key: domain, value: bytes(200) }), { selector: ({ key }) => key, maxLength: 5 })
      .map((list) => list.sort((a, b) => (a.key < b.key ? -1 : 1))),
  })

  it('law: ciphertext, key id and annotations come back to the plug-in unchanged', async () => {
    const { methods, wrapper } = await start()
    await fc.assert(
      fc.property(sealed, async ({ ciphertext, keyId, annotations }) => {
        const map = Object.fromEntries(annotations.map(({ key, value }) => [key, value]))
        const answer = { ciphertext, keyId, annotations: map }
        const asked: Plain[] = []
        let plaintext: unknown
        methods['Encrypt'] = (message) => {
          plaintext = read(messages('encrypt').input, message)['plaintext']
          return write(messages('encrypt').output, answer)
        }
        methods['Decrypt'] = (message) => {
          asked.push(read(messages('decrypt').input, new Uint8Array(message)))
          return write(messages('decrypt').output, { plaintext })
        }
        expect(await wrapper.unwrap(await wrapper.wrap(KEY))).toEqual(KEY)
        expect(asked).toMatchObject([answer, answer])
      }),
      { numRuns: 20 },
    )
  })

  it('a truncated or damaged answer gives a coded error', async () => {
    const { methods, wrapper } = await start()
    const answer = { ciphertext: new Uint8Array(4), keyId: 'key', annotations: { 'a.b': new Uint8Array(3) } }
    const good = write(messages('encrypt').output, answer)
    for (let at = 0; at < good.length; at += 1)
      for (const damaged of [good.subarray(0, at), good.with(at, good[at]! ^ (1 << (at % 8)))]) {
        methods['Encrypt'] = () => damaged
        await expect(wrapper.wrap(KEY)).rejects.toThrowCode('KEEPER_ANSWER_INVALID')
      }
  })

  it.each([
    ['a group', [0x0b, 0x0c]],
    ['type 6', [0x0e, 0]],
    ['field 0', [0x02, 0]],
    ['a length beyond the end', [0x0a, 2, 0]],
    ['a length that never ends', [0x0a, ...new Array<number>(11).fill(0xff)]],
    ['a huge length', [0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]],
    ['a huge field number', [0xfa, 0xff, 0xff, 0xff, 0xff, 0x01, 0]],
    ['half a fixed number', [0x09, 1, 2, 3]],
    ['half a number', [0x08, 0x80]],
  ])('an answer with %s is invalid', async (_what, message) => {
    const { methods, wrapper } = await start()
    const wrapped = await wrapper.wrap(KEY)
    methods['Decrypt'] = () => Uint8Array.from(message)
    await expect(wrapper.unwrap(wrapped)).rejects.toThrowCode('KEEPER_ANSWER_INVALID')
  })
})
