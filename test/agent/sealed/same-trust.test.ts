import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { acceptsTrustSource } from '../../../packages/agent/src/processes/same-trust.ts'
import type { NodeSettings } from '../../../packages/agent/src/settings/node-settings.ts'
import { tempDir } from '../../support/temp-dir.ts'

const agrees = (trustSource: string | undefined, ofHolder: string | null | undefined): boolean =>
  acceptsTrustSource({ directory: 'node', readerKey: 'key', trustSource } as NodeSettings, ofHolder)

describe('the trust sources of two processes of a node', () => {
  it.each([
    [undefined, null, true],
    ['https://Trust.example:443/a/', 'https://trust.example/a', true],
    ['/missing', '/missing', true],
    ['/missing', null, false],
    [undefined, '/missing', true],
    ['https://trust.example/a', 'https://trust.example/A', false],
  ])('%s and %s agree: %s', (own, ofHolder, expected) => {
    expect(agrees(own, ofHolder)).toBe(expected)
  })

  it('agree if one is a link to the other', () => {
    const [place, link] = [tempDir(), join(tempDir(), 'link')]
    symlinkSync(place, link)
    expect([agrees(link, place), agrees(link, tempDir())]).toEqual([true, false])
  })

  it('cause only a warning if the holder is of release 0.6', () => {
    const emit = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => emit.mockRestore())
    expect(agrees('/missing', undefined)).toBe(true)
    expect(emit).toHaveBeenCalledWith(expect.stringContaining('restart it'), { code: 'LEASTWISE_OLDER_PROCESS' })
  })
})
