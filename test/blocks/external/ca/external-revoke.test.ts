import { systemVerifier as verifier } from 'leastwise/identity/node'
import { openExternalAuthority } from 'leastwise/identity/parts'
import { expect, it, vi } from 'vitest'
import { asking, fakeCa, URL_1 } from '../support/external-support.ts'

it('an external CA refuses a serial that is not hexadecimal, without quoting or sending it', async () => {
  const [{ root }, post] = [await fakeCa(), vi.fn()]
  const authority = openExternalAuthority({ urls: [URL_1], http: { post }, roots: [root], verifier })
  await expect(
    authority.revoke({ serial: 'otter', reason: 'superseded' }, { signal: asking().signal }),
  ).rejects.toThrow(new SyntaxError('serial must be hexadecimal; give that of the certificate'))
  expect(post).not.toHaveBeenCalled()
})
