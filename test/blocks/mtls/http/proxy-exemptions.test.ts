import { expect, it, onTestFinished, vi } from 'vitest'
import { findProxy } from '../../../../blocks/mtls/src/http/proxy-variables.ts'

it('an entry of no_proxy with a port exempts only that port from the proxy', () => {
  vi.stubEnv('https_proxy', 'http://proxy.example').stubEnv('no_proxy', 'ca.example:8443')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(findProxy(new URL('https://ca.example:8443'))).toBeNull()
  expect(findProxy(new URL('https://ca.example'))).toMatchObject({ origin: 'http://proxy.example' })
})
