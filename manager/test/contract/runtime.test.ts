import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { openWithRuntimeChecks } from '../../packages/contract/src/system/runtime.ts'

describe('unsupported runtimes', () => {
  it.each([
    ['Bun', async (directory: string) => await openManager({ directory, listen: '127.0.0.1:0' })],
    ['Deno', async (directory: string) => await openNode({ directory, managers: ['127.0.0.1:1'] })],
  ])(
    'on an old release of %s, opening fails with UNSUPPORTED_SYSTEM before any directory is created',
    async (name, open) => {
      process.versions[name.toLowerCase()] = '1.0.0'
      onTestFinished(() => {
        Reflect.deleteProperty(process.versions, name.toLowerCase())
      })
      const directory = join(tempDir(), 'data')
      await expect(open(directory)).rejects.toMatchObject({
        code: 'UNSUPPORTED_SYSTEM',
        message: expect.stringContaining(name) as string,
      })
      expect(existsSync(directory)).toBe(false)
    },
  )

  it('an ERR_ACCESS_DENIED error mentions the Node.js permission model, and other errors are unchanged', async () => {
    const failing = (code: string) => {
      const error = new Error('disk failed', { cause: Object.assign(new Error('cause'), { code }) })
      return openWithRuntimeChecks('openJournal', {}, () => Promise.reject(error))
    }
    await expect(failing('ERR_ACCESS_DENIED')).rejects.toThrow('permission model')
    await expect(failing('EIO')).rejects.toThrow('disk failed')
  })
})
