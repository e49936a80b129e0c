import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'

it('an import on a runtime without Uint8Array.fromBase64 names the version of Node that it needs', () => {
  const module = new URL('../../../../packages/base/src/encoding/base64.ts', import.meta.url)
  const script = `delete Uint8Array.fromBase64; await import('${module}')`
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', script], {
    encoding: 'utf8',
  })
  expect(status).toBe(1)
  expect(stderr).toContain('TypeError: Leastwise needs Node 26.15 or newer')
})
