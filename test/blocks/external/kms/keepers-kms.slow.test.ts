import { writeFileSync } from 'node:fs'
import { createServer as createPlainServer } from 'node:net'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { RaftLogError } from 'leastwise/raftlog'
import { type KmsWrapperOptions, kmsWrapper } from 'leastwise/raftlog/node/parts'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../support/manual-clock.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { framed, type Misbehave, type PlugIn, readFields, startPlugIn, writeFields } from './keepers-plug-in.ts'

const KEY = Uint8Array.from({ length: 32 }, (_, at) => 0xc0 + at)
const GRPC = { ':status': 200, 'content-type': 'application/grpc' } as const

let plugIn: PlugIn
beforeEach(async () => {
  plugIn = await startPlugIn()
})
afterEach(async () => {
  await plugIn.close()
})
const wrapperOn = (options: Partial<KmsWrapperOptions> = {}) =>
  kmsWrapper({ socketPath: plugIn.socketPath, ...options })
const valueOf = (message: Uint8Array, number: number): string =>
  Buffer.from(readFields(message).find((field) => field.number === number)?.value ?? []).toString()

async function refusalOf(run: () => unknown): Promise<RaftLogError> {
  try {
    await run()
  } catch (error) {
    if (error instanceof RaftLogError) return error
    throw error
  }
  throw new Error('nothing was refused')
}

describe('kmsWrapper', () => {
  it('calls Status, Encrypt and a test Decrypt on one connection', async () => {
    await wrapperOn().wrap(KEY)
    expect(plugIn.calls.map(({ path }) => path)).toEqual([
      '/v2.KeyManagementService/Status',
      '/v2.KeyManagementService/Encrypt',
      '/v2.KeyManagementService/Decrypt',
    ])
    expect(plugIn.connections()).toBe(1)
    for (const { headers } of plugIn.calls) {
      expect(headers).toMatchObject({
        ':method': 'POST',
        ':scheme': 'http',
        ':authority': 'localhost',
        'content-type': 'application/grpc',
        te: 'trailers',
        'grpc-timeout': '3000m',
      })
    }
  })

  it('sends the key id and the annotations back to the plug-in, with a new uid for each call', async () => {
    const wrapped = await wrapperOn().wrap(KEY)
    await wrapperOn().unwrap(wrapped)
    const asked = plugIn.calls.map(({ message }) => message)
    expect(asked).toHaveLength(4)
    const [encrypted, ...decrypted] = asked.slice(1)
    const uids = [encrypted!, ...decrypted].map((message) => valueOf(message, 2))
    expect(new Set(uids).size).toBe(3)
    for (const uid of uids) expect(uid).toMatch(/^[0-9a-f]{32}$/)
    for (const message of decrypted) {
      expect(valueOf(message, 3)).toMatch(/^key-of-/)
      const annotations = readFields(message)
        .filter(({ number }) => number === 4)
        .map(({ value }) => [valueOf(value, 1), valueOf(value, 2)])
      expect(annotations).toEqual([
        ['region.plug-in.example', 'here'],
        ['version.plug-in.example', '1'],
      ])
    }
  })

  it('never sends the data key to the plug-in', async () => {
    await wrapperOn().unwrap(await wrapperOn().wrap(KEY))
    for (const { message } of plugIn.calls) expect(Buffer.from(message).includes(Buffer.from(KEY))).toBe(false)
  })

  it('unwraps an existing key without calling Encrypt', async () => {
    const wrapped = await wrapperOn().wrap(KEY)
    plugIn.methods['Encrypt'] = () => ({ status: 13 })
    expect(await wrapperOn().unwrap(wrapped)).toEqual(KEY)
  })

  it('calls onKeyChange when it unwraps data that is under an older key of the service', async () => {
    const changes: { readonly from: string; readonly to: string }[] = []
    const listening = wrapperOn({
      onKeyChange: (change) => {
        changes.push(change)
      },
    })
    const wrapped = await listening.wrap(KEY)
    expect(await listening.unwrap(wrapped)).toEqual(KEY)
    expect(changes).toEqual([])
    const from = valueOf(plugIn.methods['Status']!(new Uint8Array(0)) as Uint8Array, 3)
    const status = (keyId: string) => () =>
      writeFields([
        [1, 'v2'],
        [2, 'ok'],
        [3, keyId],
      ])
    plugIn.methods['Status'] = status('the-next-key')
    expect(await listening.unwrap(wrapped)).toEqual(KEY)
    expect(changes).toEqual([{ from, to: 'the-next-key' }])
    // The key is still unwrapped if the service fails to report its current key id.
    plugIn.methods['Status'] = () => ({ status: 13 })
    expect(await listening.unwrap(wrapped)).toEqual(KEY)
    expect(changes).toHaveLength(1)
  })

  it('returns null if the plug-in returns a wrong seed', async () => {
    const wrapped = await wrapperOn().wrap(KEY)
    for (const seed of [new Uint8Array(32), new Uint8Array(0), new Uint8Array(31), new Uint8Array(1000)]) {
      plugIn.methods['Decrypt'] = () => writeFields([[1, seed]])
      expect(await wrapperOn().unwrap(wrapped)).toBeNull()
    }
  })

  it('detects a changed annotation, even if the plug-in ignores annotations', async () => {
    const wrapped = await wrapperOn().wrap(KEY)
    const real = plugIn.methods['Decrypt']!
    const keyId = valueOf(plugIn.calls[2]!.message, 3)
    plugIn.methods['Decrypt'] = (message) =>
      real(
        writeFields([
          [1, readFields(message).find(({ number }) => number === 1)!.value],
          [3, keyId],
        ]),
      )
    expect(await wrapperOn().unwrap(wrapped)).toEqual(KEY)
    const at = Buffer.from(wrapped).indexOf('here')
    expect(await wrapperOn().unwrap(wrapped.with(at, 0x48))).toBeNull()
  })

  it('derives its id from its name, so that the socket path can change', () => {
    expect(kmsWrapper({ socketPath: '/a' }).id).toBe('kms-v2')
    expect(kmsWrapper({ socketPath: '/b', name: 'cloud-1' }).id).toBe('kms-v2-cloud-1')
  })

  it('does not contact the plug-in for data in another format', async () => {
    expect(await wrapperOn().unwrap(new Uint8Array(200))).toBeNull()
    expect(plugIn.connections()).toBe(0)
  })

  it.each([
    { socketPath: '' },
    { socketPath: `/${'a'.repeat(103)}` },
    { socketPath: '/a\0b' },
    { timeoutMs: 0 },
    { timeoutMs: 60_001 },
    { timeoutMs: 1.5 },
    { name: '' },
    { name: 'A' },
    { name: 'a'.repeat(64) },
  ])('refuses the invalid option $socketPath$timeoutMs$name', (options) => {
    expect(() => wrapperOn(options)).toThrow(RangeError)
  })
})

describe('the answer of a KMS plug-in', () => {
  it.each([
    [3, null],
    [5, null],
    [1, 'KEEPER_REFUSED'],
    [2, 'KEEPER_REFUSED'],
    [4, 'KEEPER_UNREACHABLE'],
    [7, 'KEEPER_REFUSED'],
    [8, 'KEEPER_REFUSED'],
    [12, 'KEEPER_ANSWER_INVALID'],
    [13, 'KEEPER_REFUSED'],
    [14, 'KEEPER_UNREACHABLE'],
    [16, 'KEEPER_REFUSED'],
    [99, 'KEEPER_REFUSED'],
  ])('with status %d to Decrypt means %s', async (status, code) => {
    const wrapped = await wrapperOn().wrap(KEY)
    plugIn.methods['Decrypt'] = () => ({ status, text: 'marked text of the plug-in' })
    if (code === null) expect(await wrapperOn().unwrap(wrapped)).toBeNull()
    else {
      const refusal = await refusalOf(() => wrapperOn().unwrap(wrapped))
      expect(refusal.code).toBe(code)
      expect(inspect(refusal, { depth: 9, showHidden: true })).not.toContain('marked text')
      expect(refusal.message).toMatch(/^[a-z].*;.*[^.]$/)
    }
  })

  it.each([
    ['Status', { status: 7 }, 'KEEPER_REFUSED'],
    ['Status', { status: 14 }, 'KEEPER_UNREACHABLE'],
    ['Status', { status: 12 }, 'KEEPER_ANSWER_INVALID'],
    [
      'Status',
      writeFields([
        [1, 'v1'],
        [2, 'ok'],
      ]),
      'KEEPER_ANSWER_INVALID',
    ],
    [
      'Status',
      writeFields([
        [1, 'v2'],
        [2, 'marked illness'],
      ]),
      'KEEPER_REFUSED',
    ],
    ['Status', writeFields([[1, 'v2']]), 'KEEPER_REFUSED'],
    ['Status', new Uint8Array(0), 'KEEPER_ANSWER_INVALID'],
    ['Status', Uint8Array.of(0x0b), 'KEEPER_ANSWER_INVALID'],
    [
      'Status',
      writeFields([
        [1, Uint8Array.of(0xff)],
        [2, 'ok'],
      ]),
      'KEEPER_ANSWER_INVALID',
    ],
    ['Encrypt', { status: 2 }, 'KEEPER_REFUSED'],
    ['Encrypt', { status: 3 }, 'KEEPER_REFUSED'],
    ['Encrypt', new Uint8Array(0), 'KEEPER_ANSWER_INVALID'],
    ['Encrypt', writeFields([[1, 'text']]), 'KEEPER_ANSWER_INVALID'],
    ['Encrypt', writeFields([[2, 'id']]), 'KEEPER_ANSWER_INVALID'],
    [
      'Encrypt',
      writeFields([
        [1, new Uint8Array(1025)],
        [2, 'id'],
      ]),
      'KEEPER_ANSWER_INVALID',
    ],
    [
      'Encrypt',
      writeFields([
        [1, 'text'],
        [2, 'i'.repeat(1025)],
      ]),
      'KEEPER_ANSWER_INVALID',
    ],
    [
      'Encrypt',
      writeFields([
        [1, 'text'],
        [2, 'id'],
        [
          3,
          writeFields([
            [1, 'NotADomain'],
            [2, 'x'],
          ]),
        ],
      ]),
      'KEEPER_ANSWER_INVALID',
    ],
    [
      'Encrypt',
      writeFields([
        [1, 'text'],
        [2, 'id'],
        [3, 'x'],
      ]),
      'KEEPER_ANSWER_INVALID',
    ],
    ['Decrypt', { status: 3 }, 'KEEPER_ANSWER_INVALID'],
    ['Decrypt', writeFields([[1, new Uint8Array(32)]]), 'KEEPER_ANSWER_INVALID'],
    ['Decrypt', Uint8Array.of(0x0a, 0x20), 'KEEPER_ANSWER_INVALID'],
  ] as const)('to %s makes wrap fail if it is a refusal or invalid (%#)', async (method, answer, code) => {
    plugIn.methods[method] = () => answer
    const refusal = await refusalOf(() => wrapperOn().wrap(KEY))
    expect(refusal.code).toBe(code)
    expect(inspect(refusal, { depth: 9, showHidden: true })).not.toContain('marked')
  })

  it('may have the version v2beta1, unknown fields and a repeated annotation', async () => {
    const real = { ...plugIn.methods }
    const unknown = Uint8Array.of(0x78, 0x96, 0x01, 0x79, 1, 2, 3, 4, 5, 6, 7, 8, 0x7d, 1, 2, 3, 4, 0x7a, 1, 0)
    plugIn.methods['Status'] = () =>
      Buffer.concat([
        writeFields([
          [1, 'v2beta1'],
          [2, 'ok'],
        ]),
        unknown,
      ])
    plugIn.methods['Encrypt'] = (message) =>
      Buffer.concat([
        unknown,
        real['Encrypt']!(message) as Uint8Array,
        writeFields([
          [
            3,
            writeFields([
              [1, 'region.plug-in.example'],
              [2, 'there'],
            ]),
          ],
        ]),
      ])
    const wrapped = await wrapperOn().wrap(KEY)
    expect(Buffer.from(wrapped).includes('there')).toBe(true)
    expect(Buffer.from(wrapped).includes('here\0')).toBe(false)
    expect(await wrapperOn().unwrap(wrapped)).toEqual(KEY)
  })

  it('is refused if it does not fit into a key ring together with the key', async () => {
    const real = { ...plugIn.methods }
    plugIn.methods['Encrypt'] = (message) =>
      Buffer.concat([
        real['Encrypt']!(message) as Uint8Array,
        writeFields([
          [
            3,
            writeFields([
              [1, 'large.example'],
              [2, new Uint8Array(4000)],
            ]),
          ],
        ]),
      ])
    await expect(wrapperOn().wrap(KEY)).rejects.toThrowCode('KEEPER_WRAPPING_TOO_LARGE')
  })
})

describe('a broken KMS plug-in', () => {
  const trailers =
    (fields: Record<string, string>, body: Uint8Array = framed(new Uint8Array(0)), headers: object = GRPC): Misbehave =>
    (stream) => {
      stream.respond(headers as typeof GRPC, { waitForTrailers: true })
      stream.on('wantTrailers', () => {
        stream.sendTrailers(fields)
      })
      stream.end(body)
    }

  it.each<readonly [string, Misbehave, string]>([
    [
      'another HTTP status',
      trailers({ 'grpc-status': '0' }, framed(KEY), { ...GRPC, ':status': 404 }),
      'KEEPER_ANSWER_INVALID',
    ],
    [
      'another content type',
      trailers({ 'grpc-status': '0' }, framed(KEY), { ...GRPC, 'content-type': 'text/html' }),
      'KEEPER_ANSWER_INVALID',
    ],
    ['no content type', trailers({ 'grpc-status': '0' }, framed(KEY), { ':status': 200 }), 'KEEPER_ANSWER_INVALID'],
    ['no status', trailers({ other: 'x' }), 'KEEPER_ANSWER_INVALID'],
    ['a status that is no number', trailers({ 'grpc-status': 'ok' }), 'KEEPER_ANSWER_INVALID'],
    ['a status in another form', trailers({ 'grpc-status': '00' }), 'KEEPER_ANSWER_INVALID'],
    ['no message', trailers({ 'grpc-status': '0' }, new Uint8Array(0)), 'KEEPER_ANSWER_INVALID'],
    ['half a prefix', trailers({ 'grpc-status': '0' }, new Uint8Array(3)), 'KEEPER_ANSWER_INVALID'],
    ['a short message', trailers({ 'grpc-status': '0' }, framed(KEY).subarray(0, -1)), 'KEEPER_ANSWER_INVALID'],
    [
      'two messages',
      trailers({ 'grpc-status': '0' }, Buffer.concat([framed(KEY), framed(KEY)])),
      'KEEPER_ANSWER_INVALID',
    ],
    ['a compressed message', trailers({ 'grpc-status': '0' }, framed(KEY).fill(1, 0, 1)), 'KEEPER_ANSWER_INVALID'],
    ['far too much', trailers({ 'grpc-status': '0' }, new Uint8Array(40_000)), 'KEEPER_ANSWER_INVALID'],
    [
      'a reset stream',
      (stream) => {
        stream.close(2)
      },
      'KEEPER_UNREACHABLE',
    ],
    [
      'a stream that ends without an answer',
      (stream) => {
        stream.close(0)
      },
      'KEEPER_UNREACHABLE',
    ],
    [
      'half an answer',
      (stream) => {
        stream.respond(GRPC)
        stream.write(framed(KEY))
        setImmediate(() => {
          stream.close(8)
        })
      },
      'KEEPER_UNREACHABLE',
    ],
    [
      'a connection that is cut',
      () => {
        plugIn.cut()
      },
      'KEEPER_UNREACHABLE',
    ],
    [
      'a connection that is cut in the middle',
      (stream, _headers, session) => {
        stream.respond(GRPC)
        stream.write(framed(KEY))
        setImmediate(() => {
          session.destroy()
        })
      },
      'KEEPER_UNREACHABLE',
    ],
    [
      'a connection that is closed',
      (_stream, _headers, session) => {
        session.goaway(0)
        session.destroy()
      },
      'KEEPER_UNREACHABLE',
    ],
  ])('gives a coded error for %s', async (_what, misbehave, code) => {
    const wrapped = await wrapperOn().wrap(KEY)
    plugIn.misbehave = misbehave
    for (const run of [() => wrapperOn().wrap(KEY), () => wrapperOn().unwrap(wrapped)]) {
      const refusal = await refusalOf(run)
      expect(refusal.code).toBe(code)
      expect(refusal.message).toMatch(/^[a-z].*;.*[^.]$/)
    }
  })

  it('gives a coded error if its socket is missing, is a file, or speaks another protocol', async () => {
    const wrapped = await wrapperOn().wrap(KEY)
    const directory = tempDir()
    writeFileSync(join(directory, 'file'), 'x')
    for (const name of ['absent', 'file']) {
      const wrapper = kmsWrapper({ socketPath: join(directory, name) })
      await expect(Promise.resolve(wrapper.wrap(KEY))).rejects.toThrowCode('KEEPER_UNREACHABLE')
      await expect(Promise.resolve(wrapper.unwrap(wrapped))).rejects.toThrowCode('KEEPER_UNREACHABLE')
    }
    const talker = createPlainServer((socket) => {
      socket.on('error', () => undefined)
      socket.end('HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n')
    })
    const socketPath = join(directory, 'talker')
    await new Promise<void>((resolve) => talker.listen(socketPath, resolve))
    onTestFinished(() => {
      talker.close()
    })
    await expect(Promise.resolve(kmsWrapper({ socketPath }).wrap(KEY))).rejects.toThrowCode('KEEPER_ANSWER_INVALID')
  })
})

describe('waiting for a plug-in', () => {
  /** Makes the plug-in stop answering. Resolves when the next call has arrived. */
  const silence = async (): Promise<void> => {
    await new Promise<void>((resolve) => {
      plugIn.misbehave = () => {
        resolve()
      }
    })
  }

  it('ends after timeoutMs', async () => {
    const clock = manualClock()
    const called = silence()
    const wrapping = refusalOf(() => wrapperOn({ clock, timeoutMs: 500 }).wrap(KEY))
    await called
    await clock.advance(499)
    expect(clock.sleepers()).toBe(1)
    await clock.advance(1)
    const refusal = await wrapping
    expect(refusal.code).toBe('KEEPER_UNREACHABLE')
    expect(refusal.message).toContain('500 ms')
  })

  it('leaves no timer behind', async () => {
    const clock = manualClock()
    await wrapperOn({ clock }).wrap(KEY)
    expect(clock.sleepers()).toBe(0)
  })

  it('ends with the reason of the signal', async () => {
    const stop = new AbortController()
    const reason = new Error('enough')
    const wrapped = await wrapperOn().wrap(KEY)
    const called = silence()
    const unwrapping = wrapperOn({ signal: stop.signal }).unwrap(wrapped)
    const seen = expect(Promise.resolve(unwrapping)).rejects.toBe(reason)
    await called
    stop.abort(reason)
    await seen
  })

  it('does not begin once the signal is aborted', async () => {
    const reason = new Error('enough')
    const wrapper = wrapperOn({ signal: AbortSignal.abort(reason) })
    await expect(Promise.resolve(wrapper.wrap(KEY))).rejects.toBe(reason)
    await expect(Promise.resolve(wrapper.unwrap(new Uint8Array(9)))).rejects.toBe(reason)
    expect(plugIn.connections()).toBe(0)
  })

  it('reveals no key or seed in its errors', async () => {
    const random = seededRandom(3)
    const wrapped = await wrapperOn().wrap(KEY)
    plugIn.misbehave = (stream) => {
      stream.close(2)
    }
    const refusals = [
      await refusalOf(() => wrapperOn({ random }).wrap(KEY)),
      await refusalOf(() => wrapperOn().unwrap(wrapped)),
    ]
    const seed = random.draws[0]!
    for (const refusal of refusals) {
      const seen = inspect(refusal, { depth: 9, showHidden: true }) + JSON.stringify(refusal)
      expect(seen).not.toContain('192, 193')
      expect(seen).not.toContain([...seed.subarray(0, 4)].join(', '))
      expect(seen).not.toContain(Buffer.from(seed).toString('hex'))
    }
  })
})
