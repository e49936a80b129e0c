import * as fc from 'fast-check'
import { Secret } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { createSecretMask } from '../../../packages/agent/src/output/secret-mask.ts'

const masksOf = (...secrets: readonly (Uint8Array | string)[]) =>
  createSecretMask(secrets.map((value) => Secret.copyOf(Buffer.from(value))))

/** Returns the masked output for text that is printed in chunks of these sizes, followed by the rest. */
function shown(
  text: Uint8Array | string,
  sizes: readonly number[],
  ...secrets: readonly (Uint8Array | string)[]
): string {
  const mask = masksOf(...secrets)
  const bytes = Buffer.from(text)
  const parts: Uint8Array[] = []
  let at = 0
  for (const size of [...sizes, bytes.length]) {
    parts.push(mask.next(bytes.subarray(at, at + size)))
    at += size
  }
  return Buffer.concat([...parts, mask.end()]).toString('latin1')
}

/** The reference implementation: marks each byte that belongs to a secret, and replaces each marked range. */
function expected(text: string, secrets: readonly string[]): string {
  const marks = Array.from(text, () => false)
  for (const secret of secrets)
    for (let at = text.indexOf(secret); at >= 0; at = text.indexOf(secret, at + 1))
      marks.fill(true, at, at + secret.length)
  return Array.from(text, (byte, at) =>
    marks[at] === true ? (at > 0 && marks[at - 1] === true ? '' : '***') : byte,
  ).join('')
}

describe('masking of secrets in task output', () => {
  it('masks only the secrets, at any position, even if they overlap or are split across chunks', async () => {
    const letters = fc.string({ unit: fc.constantFrom('a', 'b', 'c'), minLength: 1, maxLength: 5 })
    const text = fc.string({ unit: fc.constantFrom('a', 'b', 'c', '.'), maxLength: 60 })
    const sizes = fc.array(fc.nat(7), { maxLength: 12 })
    await fc.assert(
      fc.property(text, sizes, fc.array(letters, { maxLength: 3 }), (printed, cuts, secrets) => {
        expect(shown(printed, cuts, ...secrets)).toBe(expected(printed, secrets))
      }),
      { numRuns: 2000 },
    )
  })

  it('masks a secret that is printed without its trailing newline', () => {
    expect(shown('user=app password=hunter2;\n', [20], 'hunter2\n')).toBe('user=app password=***;\n')
    expect(shown(' \n', [], ' \n')).toBe(' \n')
  })

  it('masks a large secret that arrives in chunks of any size, and also a truncated copy of that secret longer than 4,096 bytes', () => {
    const large = Buffer.from(Array.from({ length: 10_000 }, (_, at) => 33 + ((at * at) % 89)))
    const text = Buffer.concat([Buffer.from('<'), large, Buffer.from('>')])
    expect(shown(text, [5000], large)).toBe('<***>')
    expect(
      shown(
        text,
        Array.from(text, () => 1),
        large,
      ),
    ).toBe('<***>')
    expect(shown(Buffer.concat([large.subarray(0, 5000), Buffer.from('\n')]), [], large)).toBe('***\n')
  })

  it('masking takes linear time, not quadratic time', () => {
    const text = Buffer.alloc(4 * 1024 * 1024, 'a')
    const secret = Buffer.concat([Buffer.alloc(4000, 'a'), Buffer.from('b')])
    const before = performance.now()
    const mask = masksOf(secret)
    let length = 0
    for (let at = 0; at < text.length; at += 65_536) length += mask.next(text.subarray(at, at + 65_536)).length
    expect(length).toBe(text.length - 4000)
    expect(performance.now() - before).toBeLessThan(5000)
  })
})
