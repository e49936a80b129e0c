import { ok } from 'node:assert'
import { sign } from 'node:crypto'
import { ConnectError } from '@connectrpc/connect'
import { openSigner } from '../../../../packages/identity/src/node/signer.ts'
import { certifyManager, NOW, P256_KEY, P256_PRIVATE_KEY, signP256 } from '../../../../test/fuzz/pki.ts'
import { isSame, type Targets } from '../../../../test/fuzz/target.ts'
import { PREFACE } from '../../../../test/support/broken-frames.ts'
import * as proofs from '../../../packages/peer/src/proofs/proof-format.ts'
import { MemoryReservation, streamRequestMessages } from '../../../packages/swarm/src/node/grpc/request-body.ts'
import type { CallStream } from '../../../packages/swarm/src/node/http2/call-stream.ts'
import * as hpack from '../../../packages/swarm/src/node/http2/hpack.ts'
import { HpackError } from '../../../packages/swarm/src/node/http2/hpack-decoder.ts'
import { type Input, inputOf } from '../../swarm/http2/fuzz/inputs.ts'
import { brokenLaw } from '../../swarm/http2/fuzz/laws.ts'
import { play } from '../../swarm/http2/fuzz/play.ts'

const clients = (count: number): Input[] => Array.from({ length: count }, (_, number) => inputOf(1, number))

/** Where the pieces of a stream end. The length of the stream chooses their size. */
function cutsOf({ length }: Buffer): number[] {
  const size = Math.max([1, 7, 100, length][length % 4]!, length >> 5)
  return Array.from({ length: Math.ceil(length / size) }, (_, at) => Math.min(length, (at + 1) * size))
}

export const wireTargets: Targets = {
  http2: () => ({
    files: /^swarm\/src\/node\/http2\//,
    seeds: clients(24).map(({ bytes }) => bytes.subarray(PREFACE.length, 2000)),
    inputs: 1500,
    maxBytes: 40_000,
    run: async (frames) => {
      const bytes = Buffer.concat([PREFACE, frames])
      const all = ['answer', 'read', 'stream', 'refuse', 'reset', 'ignore'] as const
      const handlers = [...all.slice(bytes.length % all.length), ...all]
      const input: Input = { bytes, cuts: cutsOf(bytes), deaf: [-1, -1], roomBytes: 65_536, handlers, blocks: [] }
      const played = await play(input)
      const broken = brokenLaw(input, played)
      ok((await played.close()) === 0, 'calls outlive their connection')
      ok(broken === null, broken ?? '')
      return played.isOpen
    },
  }),

  hpack: () => ({
    files: /^swarm\/src\/node\/http2\/(hpack|huffman)/,
    seeds: [
      hpack.encodeHeaderBlock({ ':method': 'POST', ':scheme': 'https', ':path': '/a', cookie: ['a', 'b'], x: 'y' }),
      ...clients(12).flatMap(({ blocks }) => blocks.slice(0, 3).map(({ bytes }) => bytes.subarray(0, 1000))),
    ],
    inputs: 8000,
    isRefusal: (error) => error instanceof HpackError || error instanceof hpack.MalformedHeadersError,
    run: (input) => {
      const reader = hpack.createHeaderReader({ maxBytes: 8192 })
      // The second reading uses the table that the first one has filled.
      for (const headers of [reader.read(input), reader.read(input)]) {
        if (headers === null) return false
        for (const [name, value] of Object.entries(headers))
          ok(!/[\0\r\n]/.test(String(value)) && /^[!-@[-~]+$/.test(name), 'a header has a forbidden character')
      }
      return true
    },
  }),

  grpc: () => ({
    files: /^swarm\/src\/node\/grpc\/request-body/,
    seeds: [Buffer.from('00000000030a0161000000000001000000020801', 'hex')],
    inputs: 3000,
    isRefusal: (error) => error instanceof ConnectError,
    run: async (input) => {
      const pieces = cutsOf(input).map((end, at, cuts) => new Uint8Array(input.subarray(cuts[at - 1] ?? 0, end)))
      const call = { take: () => pieces.shift() ?? null, isRead: true } as unknown as CallStream
      const quota = { hold: (bytes: number) => bytes <= 4096, release: () => undefined, requestMs: 2 ** 30 }
      let rest = input
      for await (const message of streamRequestMessages(call, new MemoryReservation(quota))) {
        const length = 5 + rest.readUInt32BE(1)
        ok(length <= 5 + 4096 && isSame(message, rest.subarray(0, length)), 'another message is read')
        rest = rest.subarray(length)
      }
      ok(rest.length < 5 || rest.length < 5 + rest.readUInt32BE(1), 'a message is lost')
      return rest.length === 0
    },
  }),

  // The first byte says what the rest is: a whole proof, its header, or claims that the node's own key signs.
  proof: async () => {
    const { certificate } = await certifyManager(openSigner(P256_PRIVATE_KEY))
    const target = { origin: 'https://a.example', resource: 'https://a.example/x', query: 'a=1' }
    const request = {
      method: 'POST',
      target,
      bodyDigest: 'x',
      now: NOW,
      tickets: [['t', 5]],
      id: 'i'.repeat(16),
    } as const
    const signProof = proofs.createProofSigner({ privateKey: P256_PRIVATE_KEY, certificateChain: certificate.pem })
    const [header = '', claims = ''] = signProof(request).split('.')
    const signature = signP256(Buffer.from(`${header}.${claims}`)).toString('base64url')
    const proof = `${header}.${claims}.${signature}`
    const signed = (text: string): string =>
      `${text}.${sign('sha256', Buffer.from(text), { key: P256_KEY, dsaEncoding: 'ieee-p1363' }).toString('base64url')}`
    return {
      files: /^peer\/src\/proofs\/proof-format/,
      seeds: [
        `0${proof}`,
        ...[header, claims].map((part, at) => `${at + 1}${Buffer.from(part, 'base64url').toString()}`),
      ],
      inputs: 2500,
      maxBytes: 9000,
      run: (input) => {
        const [kind, part] = [(input[0] ?? 0) % 3, input.toString('base64url', 1)]
        const given =
          kind === 2
            ? signed(`${header}.${part}`)
            : kind === 1
              ? `${part}.${claims}.${signature}`
              : input.toString('latin1', 1)
        proofs.readProofJwtHeader(given)
        proofs.createProofVerifier(proofs.parseProofChain(given)[0])(given)
        ok(kind === 2 || given === proof, 'a changed proof verifies')
        return true
      },
    }
  },
}
