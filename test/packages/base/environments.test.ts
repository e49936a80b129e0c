import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { syncFile } from '../../../packages/base/src/node/platform.ts'
import { isError, isPromise, plainClassOf } from '../../../packages/base/src/realms.ts'
import { tempDir } from '../../support/temp-dir.ts'

const foreign = (source: string): object => runInNewContext(`(${source})`) as object

describe('values of another realm', () => {
  it('are recognized as errors and promises, and objects that only resemble them are not', () => {
    expect([foreign('new TypeError()'), foreign('{ message: "", stack: "" }'), null].map(isError)).toEqual([
      true,
      false,
      false,
    ])
    expect([foreign('Promise.resolve()'), foreign('{ then() {} }'), null].map(isPromise)).toEqual([true, false, false])
  })

  it.each([
    ['{}', 'Object'],
    ['new Map()', 'Map'],
    ['new Set()', 'Set'],
    ['new Date()', 'Date'],
    ['new (class extends Map {})()', null],
    [`Object.defineProperty(Map.prototype, 'constructor', { get: () => Map }), new Map()`, 'Map'],
    ['new (class Date {})()', null],
    ['Object.create({ constructor: Object })', null],
    ['Object.create(null)', null],
    ['new WeakMap()', null],
  ])('such as %s have the plain class %s', (source, name) => {
    expect(plainClassOf(foreign(source))).toBe(name)
  })
})

describe("under Yarn's Plug'n'Play", () => {
  it('a file is flushed by its descriptor, because its handle has no such method', async () => {
    process.versions['pnp'] = '3'
    onTestFinished(() => {
      delete process.versions['pnp']
    })
    const file = await open(join(tempDir(), 'file'), 'w')
    const handle = { fd: file.fd } as typeof file
    await expect(syncFile(handle)).resolves.toBeUndefined()
    await file.close()
    await expect(syncFile({ fd: 0x7fff_ffff } as typeof file, 'data')).rejects.toMatchObject({ code: 'EBADF' })
  })
})
