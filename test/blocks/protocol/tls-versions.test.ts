// The versions of TLS that docs/guides/mutual-tls.md names.
import { once } from 'node:events'
import tls, { type SecureVersion } from 'node:tls'
import { errorCodeOf } from '@leastwise/base'
import { expect, it, onTestFinished } from 'vitest'
import { openServer } from './support.ts'

const VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'] as const
/** The server's alert. It shows that the client has really offered the version. */
const REFUSED = 'ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION'

async function handshakeWith(url: string, version: SecureVersion): Promise<string | null | undefined> {
  const versions = { minVersion: version, maxVersion: version, ciphers: 'DEFAULT:@SECLEVEL=0' }
  const socket = tls.connect({
    host: '127.0.0.1',
    port: Number(new URL(url).port),
    rejectUnauthorized: false,
    ...versions,
  })
  onTestFinished(() => void socket.destroy())
  return await once(socket, 'secureConnect').then(() => socket.getProtocol(), errorCodeOf)
}

const DEFAULTS = ['TLSv1', 'TLSv1.2', 'TLSv1.3'] as const

it.for(DEFAULTS)("serveHttps accepts only TLS 1.2 and 1.3, if Node's lowest version is %s", async (lowest) => {
  const outcomes = [REFUSED, REFUSED, 'TLSv1.2', 'TLSv1.3']
  const original = tls.DEFAULT_MIN_VERSION
  onTestFinished(() => void (tls.DEFAULT_MIN_VERSION = original))
  tls.DEFAULT_MIN_VERSION = lowest
  const { me, url } = await openServer()
  const tryAll = async () => await Promise.all(VERSIONS.map(async (version) => await handshakeWith(url, version)))
  expect(await tryAll()).toEqual(outcomes)
  await me.renewNow()
  expect(await tryAll()).toEqual(outcomes)
})
