import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { runWithSecrets } from '../../packages/runner/src/run-with-secrets.ts'

describe('the refusal of one file among many names that file, and no value', () => {
  it('in runWithSecrets', requires('tmpfs'), async () => {
    await expect(runWithSecrets({ a: 'otter', SMTP_LOGIN: '' }, ['true'])).rejects.toThrow('the file "SMTP_LOGIN": ')
    await expect(runWithSecrets({ a: 'otter', 'tls/key': 'x' }, ['true'])).rejects.toThrow('the file "tls/key": ')
  })
})
