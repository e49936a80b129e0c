import * as fc from 'fast-check'
import { SecretsError } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import {
  handlesSignal,
  MAX_PROC_TEXT_LENGTH,
  mountOf,
  parseMountInfo,
  parseProcessStat,
  parseProcessUsers,
  parseSwaps,
} from '../../../../packages/secrets/src/linux/proc-text.ts'
import vectors from '../../../vectors/secrets/proc.json' with { type: 'json' }

const total = (parse: (text: string) => unknown, text: string): void => {
  try {
    parse(text)
  } catch (error) {
    if (!(error instanceof SecretsError)) throw error
    expect(error.code).toBe('PROC_TEXT_INVALID')
  }
}

describe('parseSwaps', () => {
  it.each(vectors.swaps)('reads a list of $areas.length swap areas', ({ text, areas }) => {
    expect(parseSwaps(text)).toEqual(areas)
  })

  it.each([
    '',
    'Filename\n',
    'nonsense',
    `${vectors.swaps[0]?.text ?? ''}/dev/sda partition 12\n`,
    'x'.repeat(MAX_PROC_TEXT_LENGTH + 1),
  ])('refuses %.20j', (text) => {
    expect(() => parseSwaps(text)).toThrowCode('PROC_TEXT_INVALID')
  })
})

describe('parseMountInfo', () => {
  it('reads the kernel list', () => {
    expect(parseMountInfo(vectors.mountinfo.text)).toEqual(vectors.mountinfo.entries)
  })

  it.each([
    'x',
    '22 28 0:20 / /proc rw',
    '22 28 0:20 / proc rw - proc proc rw',
    '22 28 0:20 / /proc rw - proc proc',
    'x'.repeat(MAX_PROC_TEXT_LENGTH + 1),
  ])('refuses %.20j', (text) => {
    expect(() => parseMountInfo(text)).toThrowCode('PROC_TEXT_INVALID')
  })

  it('accepts options with spaces, as WSL 2 writes them', () => {
    const line = String.raw`2260 190 0:311 / /Docker/host rw - 9p drvfs rw,path=C:\Program Files\Docker,mmap`
    expect(parseMountInfo(line)).toEqual([
      {
        mountPoint: '/Docker/host',
        fileSystem: '9p',
        options: ['rw', 'rw', String.raw`path=C:\Program Files\Docker`, 'mmap'],
      },
    ])
  })

  it('finds the mount that contains a path', () => {
    const entries = parseMountInfo(vectors.mountinfo.text)
    const pointOf = (path: string): string | undefined => mountOf(entries, path)?.mountPoint
    expect([pointOf('/dev/shm/x'), pointOf('/dev/shm'), pointOf('/dev/shmx'), pointOf('/mnt/a b/c')]).toEqual([
      '/dev/shm',
      '/dev/shm',
      '/',
      '/mnt/a b',
    ])
    expect(mountOf([], '/')).toBeNull()
  })

  it('takes the last of two mounts on one point', () => {
    const over = '40 28 0:31 / /dev/shm rw - tmpfs over rw\n'
    expect(mountOf(parseMountInfo(vectors.mountinfo.text + over), '/dev/shm/x')?.options).toEqual(['rw', 'rw'])
  })
})

it('parseSwaps and parseMountInfo give a value or a coded error for truncated text and garbage', async () => {
  const texts = [...vectors.swaps.map(({ text }) => text), vectors.mountinfo.text]
  for (const text of texts) {
    for (let at = 0; at < text.length; at += 1) {
      total(parseSwaps, text.slice(0, at))
      total(parseMountInfo, text.slice(0, at))
    }
  }
  await fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom(' ', '\n', '\t', '-', '/', '\\', '0', '4', 'x', ',') }), (text) => {
      total(parseSwaps, text)
      total(parseMountInfo, text)
    }),
  )
})

describe('the stat and status files of a process', () => {
  const stat = (name: string, state: string, start: string): string =>
    `12 (${name}) ${state} 1 12 12 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 ${start} 2875392 226`

  it('are parsed whatever the name of the program is', () => {
    for (const name of ['sh', 'a b', ') Z 1 2 3', ''])
      expect(parseProcessStat(stat(name, 'S', '8123'))).toEqual({ state: 'S', startedAt: 8123 })
  })

  it.each(['', 'x', '12 (sh) S 1', stat('sh', '1', '8123'), stat('sh', 'S', '-'), stat('sh', 'S', 'x')])(
    'are refused in another format (%.20j)',
    (text) => {
      expect(() => parseProcessStat(text)).toThrowCode('PROC_TEXT_INVALID')
    },
  )

  it('give all user ids of a process, and none for a process that has ended', () => {
    const status = (state: string): string => `Name:\tsh\nState:\t${state}\nUid:\t1\t22\t333\t4444\nGid:\t5\t5\t5\t5\n`
    expect(parseProcessUsers(status('S (sleeping)'))).toEqual([1, 22, 333, 4444])
    for (const text of [status('Z (zombie)'), status('X (dead)'), '', 'Uid:\t1\n', 'Name:\tUid:\t1\t1\t1\t1\n'])
      expect(parseProcessUsers(text)).toEqual([])
  })
})

it('handlesSignal is true only for a caught signal, and not for an ignored or blocked one', () => {
  const status = (caught: string): string =>
    `Name:\tx\nShdPnd:\tffffffffffffffff\nSigBlk:\tfffffffe7ffbfeff\nSigIgn:\t0000000000001000\nSigCgt:\t${caught}\n`
  expect([1, 64].map((number) => handlesSignal(status('8000000000000001'), number))).toEqual([true, true])
  expect([1, 13].map((number) => handlesSignal(status('0000000000000000'), number))).toEqual([false, false])
  expect(handlesSignal('', 1)).toBe(false)
})
