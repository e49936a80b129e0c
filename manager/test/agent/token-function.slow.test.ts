import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openAgent } from 'leastwise/agent'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'

const LISTEN = '127.0.0.1:4242'

describe('the option token as a function', () => {
  it.each(['openAgent', 'openNode'] as const)('%s calls it only when the node has to join', async (open) => {
    const testbed = createTestbed()
    onTestFinished(testbed.close)
    const manager = await testbed.openManager({ directory: 'manager', listen: LISTEN })
    const token = vi.fn(async () => `${(await manager.tokens.create({ role: 'worker' })).token}\r\n`)
    const options = { directory: 'agent', managers: [LISTEN], token }
    const first = await testbed[open](options)
    await first.close()
    const second = await testbed[open](options)
    expect([second.id, token.mock.calls.length]).toEqual([first.id, 1])
    await second.leave()
    expect((await testbed[open](options)).id).not.toBe(first.id)
    expect(token).toHaveBeenCalledTimes(2)
  })

  it.each([
    ['throws an error of the file system', async () => await readFile('/nowhere/token', 'utf8'), { code: 'ENOENT' }],
    ['returns an empty text', () => ' ', undefined],
    ['returns an object', () => ({ token: 'text' }) as never, undefined],
  ])('fails with TOKEN_NEEDED, and leaves no directory, if it %s', async (_title, token, cause) => {
    const directory = join(tempDir(), 'agent')
    const expected = { code: 'TOKEN_NEEDED', ...(cause && { cause }) }
    await expect(openAgent({ directory, managers: [LISTEN], token })).rejects.toMatchObject(expected)
    expect(existsSync(directory)).toBe(false)
  })

  it('does not hold up an abort, even if it never returns', async () => {
    const stop = new AbortController()
    let given: AbortSignal | undefined
    const token = async ({ signal }: { readonly signal: AbortSignal }): Promise<string> => {
      given = signal
      stop.abort(new Error('stopped'))
      return await new Promise(() => undefined)
    }
    const options = { directory: join(tempDir(), 'agent'), managers: [LISTEN], token, signal: stop.signal }
    await expect(openAgent(options)).rejects.toThrow('stopped')
    expect(given?.aborted).toBe(true)
  })
})
