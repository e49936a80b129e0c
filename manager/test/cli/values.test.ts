import { existsSync } from 'node:fs'
import * as fc from 'fast-check'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { codePoint } from '../../../test/support/code-point.ts'
import { machineHas, requires } from '../../../test/support/probes.ts'
import { createEventPrinter } from '../../packages/cli/src/output/event-lines.ts'
import { formatTable } from '../../packages/cli/src/output/table.ts'
import { ClusterError, toPublicError } from '../../packages/contract/src/errors.ts'
import { formatAddress, parseAddress } from '../../packages/contract/src/system/options/address.ts'
import { formatDuration, parseDuration } from '../../packages/contract/src/system/options/duration.ts'
import { operatorSocketPath } from '../../packages/contract/src/system/socket-paths.ts'

describe('durations', () => {
  it.each([
    ['1s', 1_000],
    ['45s', 45_000],
    ['30m', 1_800_000],
    ['12h', 43_200_000],
    ['90d', 7_776_000_000],
  ])('parses %s as %i ms', (words, ms) => {
    expect(parseDuration(words)).toBe(ms)
  })

  it.each(['', '0s', '01s', '1', 's', '1.5h', '-1h', '1w', '1H', ' 1h', '1h ', '1h30m', '1e3s', '99999999s', '١s'])(
    'refuses the invalid duration "%s"',
    (words) => {
      expect(() => parseDuration(words)).toThrowCode('USAGE')
    },
  )

  it('parses a positive integer followed by s, m, h or d to the exact milliseconds, and refuses any other text', async () => {
    const units = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const
    const unit = fc.constantFrom(...(Object.keys(units) as (keyof typeof units)[]))
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 9_999_999 }), unit, (count, name) => {
        expect(parseDuration(`${count}${name}`)).toBe(count * units[name])
      }),
    )
    await fc.assert(
      fc.property(fc.string(), (words) => {
        if (!/^[1-9]\d{0,6}[smhd]$/.test(words)) expect(() => parseDuration(words)).toThrowCode('USAGE')
      }),
    )
  })

  it.each([
    [0, '0s'],
    [999, '0s'],
    [59_000, '59s'],
    [90_061_000, '1d 1h'],
    [3_600_000, '1h'],
    [3_601_000, '1h 1s'],
    [-61_000, '-1m 1s'],
    [7_776_000_000, '90d'],
  ])('formats %i ms as %s', (ms, shown) => {
    expect(formatDuration(ms)).toBe(shown)
  })
})

describe('addresses', () => {
  it.each([
    ['127.0.0.1:2377', '127.0.0.1', 2377],
    ['manager.example:0', 'manager.example', 0],
    ['[::1]:65535', '::1', 65_535],
    ['[2001:db8::1]:2377', '2001:db8::1', 2377],
  ])('parses %s into host and port, and formats them back to the same string', (words, host, port) => {
    expect(parseAddress(words)).toEqual({ host, port })
    expect(formatAddress(parseAddress(words))).toBe(words)
  })

  it.each([
    ['stack_manager_1:2377', 'stack_manager_1'],
    ['manager.default.svc.cluster.local.:2377', 'manager.default.svc.cluster.local'],
    ['Büro.local:2377', 'Büro.local'],
    ['[fe80::1%eth0]:2377', 'fe80::1%eth0'],
  ])('normalizes the host of %s', (words, host) => {
    expect(parseAddress(words)).toEqual({ host, port: 2377 })
  })

  it.each([
    '',
    ':1',
    'host',
    'host:',
    'host:65536',
    'host:-1',
    'host:1x',
    '::1:80',
    '[::1]',
    '[host]:1',
    '[1]:1',
    'a b:1',
    'h/p:1',
    'h:123456',
    'tcp://h:1',
    'https://',
    'https://user:password@h/p',
    'https://h/p?query',
    'https://h/p#fragment',
    'https://h:0/p',
  ])('refuses the invalid address "%s"', (words) => {
    expect(() => parseAddress(words)).toThrowCode('ADDRESS_INVALID')
  })

  it('every string is either parsed or refused with ADDRESS_INVALID, and the error never quotes the string', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: codePoint, minLength: 6 }), (words) => {
        try {
          const address = parseAddress(words)
          expect(address.port).toBeLessThanOrEqual(65_535)
        } catch (error) {
          expect(error).toMatchObject({ code: 'ADDRESS_INVALID' })
          expect(String(error)).not.toContain(words)
        }
      }),
    )
  })
})

describe('a table', () => {
  it('aligns its columns, and leaves no space at the end of a line', () => {
    expect(
      formatTable(
        ['ID', 'NAME', 'N'],
        [
          ['a', 'longer', '1'],
          ['bbbb', '', ''],
        ],
      ),
    ).toBe(['ID    NAME    N', 'a     longer  1', 'bbbb'].join('\n'))
  })

  it('a table without rows still prints its headings', () => {
    expect(formatTable(['ID', 'NAME'], [])).toBe('ID  NAME')
  })
})

describe('a printed event', () => {
  afterEach(() => {
    vi.restoreAllMocks()
  })
  const printed = (json: boolean): string => {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true)
    createEventPrinter(json)({ event: 'ready', address: '127.0.0.1:1', nodes: 2, more: { a: [1] } })
    return write.mock.calls.map(([chunk]) => String(chunk)).join('')
  }

  it('with --json, an event is printed as one JSON object on one line', () => {
    const line = printed(true)
    expect(line.endsWith('\n')).toBe(true)
    expect(line.trimEnd()).not.toContain('\n')
    const { at, ...facts } = JSON.parse(line) as { at: number }
    expect(Number.isSafeInteger(at)).toBe(true)
    expect(facts).toEqual({ event: 'ready', address: '127.0.0.1:1', nodes: 2, more: { a: [1] } })
  })

  it('without --json, an event is printed as one readable line', () => {
    expect(printed(false)).toMatch(
      /^\d{4}-\d\d-\d\dT[\d:.]+Z ready {16}address=127\.0\.0\.1:1 nodes=2 more=\{"a":\[1\]\}\n$/,
    )
  })
})

describe('toPublicError', () => {
  it('keeps the code and the message of a Leastwise error', () => {
    expect(toPublicError(new ClusterError('LOCKED', 'unlock it'))).toEqual({ code: 'LOCKED', message: 'unlock it' })
  })

  it.each([
    new Error('MARKED'),
    'MARKED',
    { code: 'LOCKED', message: 'MARKED' },
    Object.assign(new Error('MARKED'), { code: 'not a code MARKED' }),
    Object.assign(new Error('MARKED'), { code: 5 }),
    Object.assign(new TypeError("the argument must not hold null bytes. Received 'MARKED'"), {
      code: 'ERR_INVALID_ARG_VALUE',
    }),
    null,
  ])('reports a thrown value that is not a Leastwise error as INTERNAL, and omits the message: %s', (thrown) => {
    expect(toPublicError(thrown)).toMatchObject({ code: 'INTERNAL' })
    expect(JSON.stringify(toPublicError(thrown))).not.toContain('MARKED')
  })
})

describe('the path of the operator socket', () => {
  it('the socket path may be at most 107 bytes long on Linux, and 103 on macOS', requires('POSIX'), () => {
    const most = machineHas('Linux') ? 107 : 103
    const directory = `/tmp/${'d'.repeat(most - '/tmp/'.length - '/operator.sock'.length)}`
    expect(Buffer.byteLength(operatorSocketPath(directory))).toBe(most)
    expect(() => operatorSocketPath(`${directory}d`)).toThrowCode('SOCKET_PATH_TOO_LONG')
    expect(() => operatorSocketPath(`${directory.slice(0, -1)}é`)).toThrowCode('SOCKET_PATH_TOO_LONG')
    expect(existsSync(directory)).toBe(false)
  })
})
